import type { ShardId } from '@meridian/topology'
import type { Database } from '../../connection.ts'
import { readInstallation } from '../../install/installation.ts'
import { observe } from '../observe.ts'
import { hasStream, markOf } from '../state.ts'

/** A standby's copy of a shard. */
export interface StandbyCopy {
  readonly shard: ShardId
  readonly term: string
  /** Its agent has found that it differs from the owner's. */
  readonly differs: boolean
}

export async function standbyCopies(db: Database): Promise<StandbyCopy[]> {
  await readInstallation(db)
  const state = await observe(db)
  return state.copies.filter(hasStream).flatMap(({ shard, position: { term } }) => {
    const mark = markOf(state, term)
    return mark === undefined ? [] : [{ shard, term, differs: Boolean(mark.difference) }]
  })
}

/** Makes the agent replace the copy, as after a hole in its stream. It deletes nothing while the owner is away. */
export async function recopy(db: Database, { term }: StandbyCopy): Promise<void> {
  await db.query(
    `insert into meridian.proof (term, has_hole) values ($1, true)
     on conflict (term) do update set has_hole = true, difference = null`,
    [term],
  )
}
