import { MeridianError } from '@meridian/topology'
import { keysOf } from '../../db/key-sets.ts'
import { durably } from '../../stored/durably.ts'
import type { Copy } from '../../stored/state.ts'
import { emptied, stillWhole } from '../home/home-copy.ts'
import type { ActionOf } from '../plan/step.ts'
import type { StepContext } from './context.ts'
import { storeCopies, voided } from './copies.ts'
import { purge, tableWithRows } from './purge.ts'

// Where a database begins and ends to hold the rows of some keys.

/** Rows that Meridian did not bring here may be the only ones. They are never deleted. */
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

/** Those whose keys other nodes serve without this one. */
export async function released<C extends Copy>({ isReleased }: StepContext, copies: readonly C[]): Promise<C[]> {
  const found: C[] = []
  for (const copy of copies) if (await isReleased(copy)) found.push(copy)
  return found
}

export async function forget({ db, local, log }: StepContext, copies: readonly Copy[]): Promise<void> {
  // Before the first global row goes, it must be known that no tenant may open here. The next plan comes back.
  const home = stillWhole(local, copies)
  if (home !== undefined) return durably(db, () => storeCopies(db, local, [emptied(local, home)]))
  const tables = await purge(db, copies)
  if (tables.length > 0)
    log.warn({ tables }, 'statistics keep values of deleted rows. Run ANALYZE when these tables have new rows')
  await durably(db, () => storeCopies(db, local, copies.map(keysOf)))
}
