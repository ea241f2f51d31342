import type { ShardId } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import { durably } from '../../stored/durably.ts'
import { readInstallation } from '../../stored/installation.ts'
import { observe } from '../../stored/observe.ts'
import { hasStream } from '../../stored/state-queries.ts'
import type { Copy } from '../../stored/state.ts'
import { storeCopies } from '../steps/copies.ts'
import { detach, detached } from '../steps/detach.ts'

// Implements `meridian postgres recopy`, by which an operator has a standby copy a shard's rows from their owner again.
// It only flags the records in `meridian.copy`; the database's agent does the copying. A copy with a `refusal` belongs
// to a tenant that is set aside: the standby skips its changes, because one of its rows could not be applied.

/** A standby's copy of a shard. */
export interface StandbyCopy {
  readonly shard: ShardId
  /** The copy was found to differ from the owner's rows. If no copy differs, true for those with a tenant that is set aside. */
  readonly differs: boolean
}

const isRefused = ({ refusal }: Copy): boolean => refusal !== undefined
const isStandby = (copy: Copy): boolean => hasStream(copy) || isRefused(copy)
const differs = (copy: Copy): boolean =>
  copy.refusal?.differs ?? (hasStream(copy) && copy.unproven?.difference !== undefined)

/**
 * The copies that differ, or else those that are set aside. Copying a tenant that is set aside may fail and leave it
 * without a copy, so it is not replaced along with those that differ.
 */
const faultyOf = (copies: readonly Copy[]): Copy[] => copies.filter(copies.some(differs) ? differs : isRefused)

export async function standbyCopies(db: Database): Promise<StandbyCopy[]> {
  await readInstallation(db)
  const { copies } = await observe(db)
  const faulty = new Set(faultyOf(copies).map(({ shard }) => shard))
  return [...new Set(copies.filter(isStandby).map(({ shard }) => shard))].map((shard) => ({
    shard,
    differs: faulty.has(shard),
  }))
}

/**
 * Stops replicating the shard and flags its copy as doubted, so that the agent replaces it. The agent deletes nothing
 * while the owner is unreachable.
 *
 * @param isWhole false keeps the parts that are not known to differ
 */
export async function recopy(db: Database, { shard }: StandbyCopy, isWhole = true): Promise<void> {
  const state = await observe(db)
  const parts = (isWhole ? state.copies : faultyOf(state.copies)).filter((copy) => copy.shard === shard)
  const cleared = parts.filter(isRefused).map((copy) => ({ ...copy, refusal: undefined }))
  if (cleared.length > 0) await durably(db, () => storeCopies(db, state, cleared))
  await detach(db, state, parts.filter(hasStream), (copy, at) =>
    detached({ ...copy, unproven: undefined }, { ...at, doubted: true, differs: undefined }),
  )
}
