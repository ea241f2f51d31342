import { operationId, operationKey } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { isAnswered, operationsOf } from './operations.ts'
import { rangeSteps } from './range-steps.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { commitsAreWhole } from './witnessed.ts'

/**
 * Safety I4: no acknowledged metadata write is lost. Its operation id is committed in its store at exactly one revision,
 * the one in the answer. The evidence for a commit is a range or shard that names the operation, or the operation's own
 * record.
 */
export function checkMetadataWrites(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const writes = operationsOf(history)
    .filter(isAnswered)
    .filter(({ tier, f, op }) => tier === 'meta' && f !== 'read' && op !== '')
  const stores = new Set(writes.map(({ shard }) => shard))
  const whole = new Set([...stores].filter((store) => commitsAreWhole(history, (tier) => tier === store, findings)))
  const places = placesOf(history)
  for (const { name, shard: store, op, idx } of writes) {
    const found = places.get(`${store} ${op}`) ?? new Set<string>()
    const [place] = found
    if (found.size > 1) findings.violation(`${name}: operation ${op} is committed at ${[...found].join(' and ')}`)
    else if (place !== undefined && place !== String(idx))
      findings.violation(`${name}: operation ${op} was answered with ${idx} but is committed at ${place}`)
    else if (place === undefined && whole.has(store))
      findings.violation(`${name}: operation ${op} was acknowledged at ${idx} but never committed in ${store}`)
  }
  if (writes.length === 0) findings.gap('no metadata write was acknowledged')
  return findings.verdict(
    `${writes.length} acknowledged metadata writes, each committed once, at the revision in its answer`,
    {
      acknowledged: writes.length,
      operations: places.size,
    },
  )
}

/** Revisions at which operations were committed, by store and operation. */
function placesOf(history: readonly HistoryEvent[]): ReadonlyMap<string, ReadonlySet<string>> {
  const places = new Map<string, Set<string>>()
  const note = (store: string, op: string | undefined, rev: string): void => {
    if (op === undefined || op === '') return
    const name = `${store} ${op}`
    places.set(name, (places.get(name) ?? new Set()).add(rev))
  }
  const begun = new Set<string>()
  for (const { commit, part } of rangeSteps(history)) {
    // A range names its transfer until the end. The operation itself is the start; every later step is another operation.
    if (part === 'whole' || !begun.has(commit.op)) note(GLOBAL_TIER, commit.op, commit.rev)
    if (part === 'step') begun.add(commit.op)
  }
  for (const { region, op, rev } of eventsOf(history, 'e.commit')) note(region, op, rev)
  const marker = operationKey(operationId('x')).slice(0, -1)
  for (const { tier, key, value, rev } of eventsOf(history, 'put')) {
    if (key.startsWith(marker) && value !== '') note(tier, key.slice(marker.length), rev)
  }
  return places
}
