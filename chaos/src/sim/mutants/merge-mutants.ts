import type { FetchMergePieceResponse, Item } from '@meridian/protocol'
import type { Bends } from '../cluster/bends.ts'
import type { Mutant } from './mutant.ts'

/** The pieces of a merge arrive with only some items, after the first one, which names their keys. */
function piecesWith(isKept: (item: Item) => boolean): Bends {
  return {
    received: (_, method, response) => {
      if (method !== 'ReplicaService/FetchMergePiece') return response
      const piece = response as FetchMergePieceResponse
      return { ...piece, items: piece.items.filter((item, at) => at === 0 || isKept(item)) }
    },
  }
}

const BRIEF = { mergeShare: 1, faultyMs: 5000, healedMs: 5000 }

/** Mutants of the merge of two shards. */
export const MERGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'merge-drops-values',
    breaks: 'a merged shard lacks the values of one of the two',
    killedBy: ['registers-search'],
    seeds: 5,
    profile: BRIEF,
    bends: () => piecesWith(({ sequence }) => sequence === 0n),
    faults: () => [],
  },
  {
    name: 'merge-drops-sessions',
    breaks: 'a merged shard does not know which writes one of the two has applied',
    killedBy: ['at-most-once'],
    seeds: 5,
    profile: { ...BRIEF, workersPerRegion: 4, pauseMs: 50 },
    bends: ({ random }) => ({
      received: (life, method, response, asked) =>
        // Most answers get lost, so that writes are sent again across the merge.
        method === 'DataService/Write' && random.chance(0.7)
          ? { outcome: { $case: 'refusal', value: { code: 'OUTCOME_UNKNOWN', message: 'lost', newest: undefined } } }
          : piecesWith(({ sequence }) => sequence !== 0n).received?.(life, method, response, asked),
    }),
    faults: () => [],
  },
]
