import { MeridianError } from '@meridian/topology'
import { keysOf } from '../../db/key-sets.ts'
import { durably } from '../../stored/durably.ts'
import type { Copy } from '../../stored/state.ts'
import { emptied, stillWhole } from '../home/home-copy.ts'
import type { ActionOf } from '../plan/step.ts'
import { reliesOnPeers } from '../proof/still-held.ts'
import type { StepContext } from './context.ts'
import { storeCopies, voided } from './copies.ts'
import { purge, tableWithRows } from './purge.ts'

// The agent's first and last step for a range of tenant keys in this database. `claim` creates the range's record,
// called a copy, before any row is replicated. `forget` deletes the rows and the record after the range has left.

/**
 * Records empty copies, and fails if the keys have rows. Rows that Meridian did not bring may be the only ones, so they
 * stay.
 */
export async function claim({ db, local }: StepContext, steps: readonly ActionOf<'claim-keys'>[]): Promise<void> {
  const claimed = steps.map(({ keys, shard }) => emptied(local, voided({ ...keys, shard })))
  const table = await tableWithRows(db, claimed)
  if (table !== undefined) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `the table ${table} has rows of this range that no stream has brought here. If they are not needed, delete them ` +
        "as the agent's role, after `set session_replication_role = replica`",
    )
  }
  await durably(db, () => storeCopies(db, local, claimed))
}

/** The copies that the control plane no longer needs, because other databases serve their keys. */
export async function released<C extends Copy>({ isReleased }: StepContext, copies: readonly C[]): Promise<C[]> {
  const found: C[] = []
  for (const copy of copies) if (await isReleased(copy)) found.push(copy)
  return found
}

export async function forget({ db, local, log, confirmPeers }: StepContext, copies: readonly Copy[]): Promise<void> {
  // Every tenant needs the global (tenantless) rows. So first record them as missing, which keeps tenants from opening
  // here. The next plan repeats this step, and then deletes them.
  const home = stillWhole(local, copies)
  if (home !== undefined) return durably(db, () => storeCopies(db, local, [emptied(local, home)]))
  if (reliesOnPeers(local, copies)) await confirmPeers()
  const tables = await purge(db, copies)
  if (tables.length > 0)
    log.warn({ tables }, 'statistics keep values of deleted rows. Run ANALYZE when these tables have new rows')
  await durably(db, () => storeCopies(db, local, copies.map(keysOf)))
}
