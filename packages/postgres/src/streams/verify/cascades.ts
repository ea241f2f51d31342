import { setTimeout as delay } from 'node:timers/promises'
import { formatTenant } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { readStuck } from '../../stored/global/stuck-cascades.ts'

// Part of `meridian postgres verify`. A global row, such as a user, is deleted in one region, but tenants in all
// regions may refer to it. So the delete leaves a replicated tombstone, and each database's agent then carries out the
// ON DELETE actions for the tenants that it owns. This file finds the actions that do not get done.

/** The action of a foreign key that is still due for rows of one tenant, after the delete of a global row. */
export interface OpenCascade {
  /** Null for a table without tenants. */
  readonly tenant: string | null
  readonly table: string
  readonly constraint: string
  /** The table of the deleted row. */
  readonly parent: string
  /** Why the action has not been carried out, with the remedy. */
  readonly reason: string
}

const POLL_MS = 250
const DUE = `select distinct tenant::text, child as table, name as constraint, relation as parent
  from meridian.referrers(meridian.present_graves($1)) where acts and (tenant is null or meridian.owns(tenant)) order by 1, 2, 3`

/**
 * The cascades in this database that its agent reports as stuck, or has not finished after `msMax`. Later deletes do
 * not count.
 */
export async function findOpenCascades(db: Database, msMax: number): Promise<OpenCascade[]> {
  const has = async (table: string): Promise<boolean> =>
    (await value(db, 'select to_regclass($1)', [table])) !== undefined
  if (!(await has('meridian.tombstone'))) return []
  const tombstones = await value<string>(db, 'select jsonb_agg(t)::text from meridian.tombstone t')
  if (tombstones === undefined) return []
  for (const deadline = performance.now() + msMax; ; await delay(POLL_MS)) {
    const due = await rows<Omit<OpenCascade, 'reason'>>(db, DUE, [tombstones])
    const stuck = Map.groupBy((await has('meridian.stuck_cascade')) ? await readStuck(db) : [], ({ tenant }) => tenant)
    if (performance.now() < deadline && due.some(({ tenant }) => !stuck.has(tenant))) continue
    return due.map((each) => {
      const who = each.tenant === null ? '' : `tenant ${formatTenant(each.tenant)}: `
      const late = `${who}the cascade has not ended in ${msMax} ms. See whether the agent runs: \`meridian status\``
      const known = stuck.get(each.tenant) ?? stuck.get(null)
      return { ...each, reason: known?.map(({ whole }) => whole).join('. Also, ') ?? late }
    })
  }
}
