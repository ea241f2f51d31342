import type { ShardId } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import { durably } from '../../stored/durably.ts'
import { readInstallation } from '../../stored/installation.ts'
import { observe } from '../../stored/observe.ts'
import { hasStream } from '../../stored/state-queries.ts'
import type { Copy } from '../../stored/state.ts'
import { storeCopies } from '../steps/copies.ts'
import { detach, detached } from '../steps/detach.ts'

// Implements `meridian postgres recopy`, by which an operator has a standby copy a shard's rows from their owner again. It
// only flags the records in `meridian.copy`; the database's agent does the copying. A copy with a `refusal` belongs to a
// tenant that is set aside: the standby skips its changes, because one of its rows could not be applied.
//
// By default the command replaces the copies that are known to differ from the owner's rows. Only if the database has none
// does it replace the tenants that are set aside.

/** A standby's copy of a shard. */
export interface StandbyCopy {
  readonly shard: ShardId
  /**
   * Whether the command replaces rows of this shard by default. Despite the name, that includes a shard that merely has a
   * tenant set aside, if no copy in the database is known to differ.
   */
  readonly differs: boolean
}

const isSetAside = ({ refusal }: Copy): boolean => refusal !== undefined
const isStandby = (copy: Copy): boolean => hasStream(copy) || isSetAside(copy)
/**
 * Whether the copy is known to differ. Either a replicated row conflicts with one that only this standby has, or
 * `unproven.difference` describes a failed comparison with the owner or a manual change.
 */
const isKnownToDiffer = (copy: Copy): boolean =>
  copy.refusal?.differs ?? (hasStream(copy) && copy.unproven?.difference !== undefined)

/**
 * The copies that differ, or else those that are set aside. Copying a tenant that is set aside may fail and leave it
 * without a copy, so it is not replaced along with those that differ.
 */
const replacedByDefault = (copies: readonly Copy[]): Copy[] =>
  copies.filter(copies.some(isKnownToDiffer) ? isKnownToDiffer : isSetAside)

export async function standbyCopies(db: Database): Promise<StandbyCopy[]> {
  await readInstallation(db)
  const { copies } = await observe(db)
  const chosen = new Set(replacedByDefault(copies).map(({ shard }) => shard))
  return [...new Set(copies.filter(isStandby).map(({ shard }) => shard))].map((shard) => ({
    shard,
    differs: chosen.has(shard),
  }))
}

/**
 * Stops replicating the shard and flags its copy as doubted, so that the agent replaces it. The agent deletes nothing
 * while the owner is unreachable.
 *
 * @param isWhole true replaces the whole shard, and false only the parts that the command chooses by default
 */
export async function recopy(db: Database, { shard }: StandbyCopy, isWhole = true): Promise<void> {
  const state = await observe(db)
  const parts = (isWhole ? state.copies : replacedByDefault(state.copies)).filter((copy) => copy.shard === shard)
  // The agent does not copy a tenant while it has a refusal.
  const cleared = parts.filter(isSetAside).map((copy) => ({ ...copy, refusal: undefined }))
  if (cleared.length > 0) await durably(db, () => storeCopies(db, state, cleared))
  // Replication cannot resume from a `doubted` position, which forces the new copy. The recorded difference (`unproven`,
  // `differs`) is cleared: the operator has given these rows up, so the agent need not save them for review.
  await detach(db, state, parts.filter(hasStream), (copy, at) =>
    detached({ ...copy, unproven: undefined }, { ...at, doubted: true, differs: undefined }),
  )
}
