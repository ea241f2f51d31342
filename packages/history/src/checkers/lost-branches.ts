import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { finalLogsOf } from './final-logs.ts'
import type { FinalLog } from './final-logs.ts'
import { writesServed } from './move-facts.ts'
import type { Answered } from './operations.ts'
import { shardPartsOf } from './shard-parts.ts'
import type { ShardParts } from './shard-parts.ts'

/** The index at which a generation begins in the final log of a shard. */
interface Beginning {
  readonly idx: bigint
  readonly generation: bigint
}

/**
 * Finds answers of a lost region that the takeover discarded. At their index, the final log of the shard has a higher
 * generation than their token, and another region got that generation without a planned move. Such answers are no longer
 * part of the shard's history; I22 checks whether they were allowed to be lost.
 */
export class LostBranches {
  readonly #beginnings: ReadonlyMap<string, readonly Beginning[]>
  /** The tokens in the log of each shard that was copied. */
  readonly #tokens: ReadonlyMap<string, ReadonlySet<string>>
  /** `range generation` of each generation that went to another region without a planned move. */
  readonly #taken: ReadonlySet<string>

  readonly #rangeAt: ShardParts['rangeAt']

  constructor(history: readonly HistoryEvent[]) {
    this.#rangeAt = shardPartsOf(history).rangeAt
    const { logs } = finalLogsOf(history)
    this.#tokens = new Map([...logs.values()].map((log) => [log.shard, tokensOf(log)]))
    this.#taken = takenIn(history)
    this.#beginnings = new Map([
      ...reportedBeginnings(history, this.#taken),
      ...[...logs.values()].map((log) => [log.shard, beginningsOf(log)] as const),
    ])
  }

  has({ shard, idx, token }: Pick<Answered, 'shard' | 'idx' | 'token'>): boolean {
    if (token === '') return false
    const { generation } = parseToken(token)
    const beginnings = this.#beginnings.get(shard)
    const fork = beginnings?.find((beginning) => beginning.generation > generation)
    if (fork === undefined || !this.#taken.has(`${this.#rangeAt(shard, fork.generation)} ${fork.generation}`))
      return false
    // The taker may continue a log that has nothing of the lost leader, but entries of an earlier one at the same indexes.
    return fork.idx <= idx || this.#tokens.get(shard)?.has(token) === false
  }
}

/**
 * True if G gave the range, after `generation`, to another region without a planned move. Only then may writes be lost, even if
 * they are declared. Undefined if the commits of G were not recorded.
 */
export function wasTaken(
  history: readonly HistoryEvent[],
): ((range: number, generation: bigint) => boolean) | undefined {
  if (eventsOf(history, 'g.commit').length === 0) return undefined
  const taken = [...takenIn(history)].map((place) => place.split(' '))
  return (range, generation) => taken.some(([id, gen = '']) => id === String(range) && BigInt(gen) > generation)
}

/** The writes that nodes acknowledged, by shard, without those that a takeover discarded. */
export function keptWrites(history: readonly HistoryEvent[]): ReadonlyMap<string, readonly EventOf<'node.serve'>[]> {
  const lost = new LostBranches(history)
  const kept = writesServed(history).filter(({ shard, idx, own }) => !lost.has({ shard, idx: BigInt(idx), token: own }))
  return Map.groupBy(kept, ({ shard }) => shard)
}

/**
 * The takeover point if no log was copied: the first entry that the returning region put into quarantine. Another region must have
 * taken over the range. I22 checks whether the quarantine has exactly the missing writes.
 */
function reportedBeginnings(
  history: readonly HistoryEvent[],
  taken: ReadonlySet<string>,
): ReadonlyMap<string, readonly Beginning[]> {
  const beginnings = new Map<string, readonly Beginning[]>()
  const { rangeAt, withParts } = shardPartsOf(history)
  for (const { shard, gen, entries } of eventsOf(history, 'quarantine.report')) {
    const range = String(rangeAt(shard, BigInt(gen)))
    const generation = [...taken]
      .flatMap((place) => (place.startsWith(`${range} `) ? [BigInt(place.slice(range.length + 1))] : []))
      .filter((each) => each > BigInt(gen))
      .toSorted((a, b) => Number(a - b))[0]
    if (generation === undefined) continue
    const found = entries.map(({ idx }) => ({ idx: BigInt(idx), generation }))
    for (const part of withParts(shard))
      beginnings.set(part, [...(beginnings.get(part) ?? []), ...found].toSorted(byIndex))
  }
  return beginnings
}

const byIndex = (a: Beginning, b: Beginning): number => Number(a.idx - b.idx)

/** Every leader writes an entry before it serves, so its token is there unless a takeover discarded all that it did. */
const tokensOf = ({ lineage, items }: FinalLog): ReadonlySet<string> =>
  new Set([...lineage, ...items].map(({ token }) => token))

function beginningsOf({ lineage, items }: FinalLog): Beginning[] {
  const beginnings: Beginning[] = []
  const trimmed = lineage.map(({ first, token }) => ({ idx: first, token }))
  for (const { idx, token } of [...trimmed, ...items]) {
    const { generation } = parseToken(token)
    const last = beginnings.at(-1)
    if (last === undefined || last.generation < generation) beginnings.push({ idx, generation })
  }
  return beginnings
}

function takenIn(history: readonly HistoryEvent[]): ReadonlySet<string> {
  const planned = new Set(eventsOf(history, 'move.commit').map(({ range, gen }) => `${range} ${gen}`))
  const taken = new Set<string>()
  const owners = new Map<number, { readonly owner: string; readonly gen: bigint }>()
  const grants = eventsOf(history, 'g.commit').filter(({ status }) => status !== 'gone')
  for (const { range, owner, gen } of grants.toSorted((a, b) => (BigInt(a.gen) < BigInt(b.gen) ? -1 : 1))) {
    const before = owners.get(range)
    owners.set(range, { owner, gen: BigInt(gen) })
    const isNew = before !== undefined && before.gen < BigInt(gen) && before.owner !== owner
    if (isNew && !planned.has(`${range} ${gen}`)) taken.add(`${range} ${gen}`)
  }
  return taken
}
