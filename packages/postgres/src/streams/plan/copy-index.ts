import type { KeyRange } from '@meridian/topology'
import { union } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import { hasStream, isLive, isOwnership } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, RefusedCopy, StreamCopy, Ownership } from '../../stored/state.ts'

// Views of thousands of copies. Each is computed once for a state, and not for each plan.

const byStream = memo((copies: readonly Copy[]) => Map.groupBy(copies.filter(hasStream), ({ stream }) => stream))

export const copiesOn = ({ copies }: DatabaseState, stream: string): StreamCopy[] => byStream(copies).get(stream) ?? []

export const liveKeys = memo((copies: readonly Copy[]): KeyRange[] => union(copies.filter(isLive)))

export const refusedCopies = memo((copies: readonly Copy[]) =>
  copies.filter((copy): copy is RefusedCopy => copy.refusal !== undefined),
)

export const ownOwnerships = memo((copies: readonly Copy[]): Ownership[] => copies.filter(isOwnership))

export const ownGenerations = memo((copies: readonly Copy[]): (KeyRange & { readonly generation: number })[] =>
  ownOwnerships(copies).map(({ start, end, position: { generation } }) => ({ start, end, generation })),
)

/** Without copies that rest at a barrier: those of a removed standby rest there until they are deleted. */
export const activeKeys = memo((copies: readonly Copy[]): KeyRange[] =>
  union(copies.filter((copy) => hasStream(copy) || isOwnership(copy))),
)
