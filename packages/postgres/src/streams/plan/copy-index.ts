import type { KeyRange } from '@meridian/topology'
import { union } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import { hasStream, isLive, isOwnership } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, RefusedCopy, StreamCopy, Ownership } from '../../stored/state.ts'

// Cached views of a database's copies. A copy is the record of which rows a database has of one key range, and of how
// they are kept current. There may be thousands, and the planner runs several times a second, so each view is computed
// only when the list changes.

const byStream = memo((copies: readonly Copy[]) => Map.groupBy(copies.filter(hasStream), ({ stream }) => stream))

/** The copies whose rows the subscription `stream` applies. */
export const copiesOn = ({ copies }: DatabaseState, stream: string): StreamCopy[] => byStream(copies).get(stream) ?? []

/** The keys whose changes the database sends or receives, or can receive again without a new initial copy. */
export const liveKeys = memo((copies: readonly Copy[]): KeyRange[] => union(copies.filter(isLive)))

/** The copies of tenants that are left out of replication, because this database has refused one of their rows. */
export const refusedCopies = memo((copies: readonly Copy[]) =>
  copies.filter((copy): copy is RefusedCopy => copy.refusal !== undefined),
)

/** The ranges that the database owns, and those that it has owned and whose lost transactions it has not listed yet. */
export const ownOwnerships = memo((copies: readonly Copy[]): Ownership[] => copies.filter(isOwnership))

/**
 * The ranges that the database owns or has just owned, each with its generation, which rises with every change of
 * owner.
 */
export const ownGenerations = memo((copies: readonly Copy[]): (KeyRange & { readonly generation: number })[] =>
  ownOwnerships(copies).map(({ start, end, position: { generation } }) => ({ start, end, generation })),
)

/**
 * The keys whose changes the database sends or receives. Unlike `liveKeys`, it leaves out copies that have stopped for
 * a move: those of a removed standby stay so until they are deleted.
 */
export const activeKeys = memo((copies: readonly Copy[]): KeyRange[] =>
  union(copies.filter((copy) => hasStream(copy) || isOwnership(copy))),
)
