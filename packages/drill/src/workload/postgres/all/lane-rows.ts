import type { SqlTable } from '@meridian/history'
import { homeTenant } from '@meridian/postgres'
import { ifReadable } from '../../final-reads.ts'
import type { WorkloadOptions } from '../../workload.ts'
import { atOwner } from '../at-owner.ts'
import { openAccounts } from '../ledger.ts'
import type { LostRow } from '../ledger.ts'
import { RANGES } from './lanes.ts'
import type { Lane } from './lanes.ts'
import type { Site } from './site.ts'
import { createCells } from './statements.ts'
import { listedRows, readRows } from './tables.ts'

// The rows of the lanes before their first write and after their last.

/** Creates the counters, the registers, and the accounts of the restricted tenant, which only a forwarded sum can include. */
export async function createRows(
  { context, id: run }: WorkloadOptions,
  { proxies, keyType, restricted }: Site,
  lanes: readonly Lane[],
): Promise<void> {
  const byTenant = Map.groupBy(
    lanes.filter(({ subject }) => subject !== ''),
    ({ tenant }) => tenant,
  )
  await Promise.all([
    ...[...byTenant].map(([tenant, own]) =>
      atOwner(context, proxies, tenant || homeTenant(keyType), (db) =>
        createCells(db, run, tenant, [...new Set(own.map(({ subject }) => subject))]),
      ),
    ),
    restricted &&
      atOwner(context, proxies, restricted.tenant, (db) => openAccounts(db, { tenant: restricted.tenant, run })),
  ])
}

/** Records the rows of the owners and of the quarantine. @param lost undefined if the quarantine is not complete */
export async function recordFinalRows(
  { context, recorder, id: run }: WorkloadOptions,
  { proxies, keyType }: Site,
  lanes: readonly Lane[],
  lost: readonly LostRow[] | undefined,
): Promise<void> {
  recorder.record({ kind: 'sql.listed', rows: listedRows(lost ?? []), complete: lost !== undefined })
  const record = async (table: SqlTable, range: string, tenant: string): Promise<void> => {
    const read = () => atOwner(context, proxies, tenant, (db) => readRows(db, table, run, tenant))
    const rows = await ifReadable(context, range === RANGES.global ? range : `tenant ${tenant}`, read)
    if (rows !== undefined) recorder.record({ kind: 'sql.stored', table, range, rows })
  }
  const tenants = new Map(lanes.flatMap(({ range, tenant }) => (tenant === '' ? [] : [[range, tenant]])))
  await Promise.all([
    record('users', RANGES.global, homeTenant(keyType)),
    ...[...tenants].flatMap(([range, tenant]) => [record('entries', range, tenant), record('values', range, tenant)]),
  ])
}
