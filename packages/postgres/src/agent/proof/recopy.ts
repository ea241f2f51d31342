import type { ShardId } from '@meridian/topology'
import type { Database } from '../../connection.ts'
import { readInstallation } from '../../install/installation.ts'
import { observe } from '../observe.ts'
import { hasStream } from '../state-queries.ts'
import { detach, detached } from '../steps/detach.ts'

/** A standby's copy of a shard. */
export interface StandbyCopy {
  readonly shard: ShardId
  /** Its agent has found that it differs from the owner's. */
  readonly differs: boolean
}

export async function standbyCopies(db: Database): Promise<StandbyCopy[]> {
  await readInstallation(db)
  const byShard = Map.groupBy((await observe(db)).copies.filter(hasStream), ({ shard }) => shard)
  return [...byShard].map(([shard, parts]) => ({
    shard,
    differs: parts.some(({ unproven }) => unproven?.difference !== undefined),
  }))
}

/** Makes the agent replace the copy, as after a hole in its stream. It deletes nothing while the owner is away. */
export async function recopy(db: Database, { shard }: StandbyCopy): Promise<void> {
  const state = await observe(db)
  const parts = state.copies.filter(hasStream).filter((copy) => copy.shard === shard)
  await detach(db, state, parts, (copy, at) =>
    detached({ ...copy, unproven: undefined }, { ...at, doubted: true, differs: undefined }),
  )
}
