import { getOrInsert, GLOBAL_PUBLISHED_PREFIXES, REGION_PUBLISHED_PREFIXES } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { placeIn, replay, witnessedIn } from './replay.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { commitsAreWhole, placeOf } from './witnessed.ts'

/**
 * Safety I24: at each position, a router has exactly the published records that the store had there. Records are compared one by
 * one with the changes that the witness saw. The digests of the feed are not used, because they are under test.
 */
export function checkFeedComplete(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const isWitnessed = witnessedIn(history)
  let compared = 0
  for (const [stream, steps] of Map.groupBy(eventsOf(history, 'feed.apply'), (step) => step.stream)) {
    if (!commitsAreWhole(history, (tier) => tier === stream, findings)) continue
    const storedAt = publishedIn(history, stream)
    const maps = new Map<string, Map<string, string>>()
    for (const step of steps) {
      const map = getOrInsert(maps, `${step.router} ${step.pinc}`, () => new Map())
      for (const [key, mark] of Object.entries(step.changed)) {
        if (mark === '') map.delete(key)
        else map.set(key, mark)
      }
      const at = placeIn(step)
      if (!isWitnessed(stream, at)) continue
      compared += 1
      const difference = differenceOf(map, storedAt(at))
      if (difference !== undefined) findings.violation(`${step.router} at ${stream} ${placeOf(at)} ${difference}`)
    }
  }
  if (compared === 0) findings.gap('no map was at a position that a witness saw')
  return findings.verdict(`${compared} maps, each equal to the commits at its position`, { compared })
}

function publishedIn(history: readonly HistoryEvent[], stream: string) {
  const prefixes: readonly string[] = stream === GLOBAL_TIER ? GLOBAL_PUBLISHED_PREFIXES : REGION_PUBLISHED_PREFIXES
  const witness = eventsOf(history, 'witness').find(({ tier, decodes }) => tier === stream && decodes)?.witness
  const puts = eventsOf(history, 'put').filter(
    (put) => put.witness === witness && prefixes.some((prefix) => put.key.startsWith(prefix)),
  )
  return replay(puts, ({ key, value }) => [key, value === '' ? undefined : value])
}

function differenceOf(map: ReadonlyMap<string, string>, stored: ReadonlyMap<string, string>): string | undefined {
  for (const [key, mark] of stored) {
    if (!map.has(key)) return `lacks ${key}`
    if (map.get(key) !== mark) return `has another value of ${key} than the store had`
  }
  const extra = map.keys().find((key) => !stored.has(key))
  return extra === undefined ? undefined : `has ${extra}, which the store did not have`
}
