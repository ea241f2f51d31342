import { GLOBAL_TIER, valueMark } from '@meridian/history'
import type { Router } from '@meridian/router'
import { comparePositions, getOrInsert, START_POSITION, streamRegion } from '@meridian/topology'
import type { Position, StreamId } from '@meridian/topology'
import type { Life } from '../kernel/process.ts'
import type { SimRecorder } from './sim-recorder.ts'

interface Recorded {
  position: Position
  readonly records: Map<string, Uint8Array>
}

/** Records every change of a router's streams: the position, and the records themselves instead of the router's own digest. */
export function recordFeed(router: Router, life: Life, recorder: SimRecorder): void {
  const streams = new Map<StreamId, Recorded>()
  router.subscribe(() => {
    for (const { stream, position } of router.reports()) {
      const records = router.follower(stream)?.view.records
      // While a discarded view is replaced, routes still come from the position before.
      if (records === undefined || position.revision === 0n) continue
      const last = getOrInsert(streams, stream, () => ({ position: START_POSITION, records: new Map() }))
      const changed = catchUp(last.records, records)
      if (changed.length === 0 && comparePositions(position, last.position) === 0) continue
      last.position = position
      recorder.by(life, {
        kind: 'feed.apply',
        router: life.process.name,
        stream: streamRegion(stream) ?? GLOBAL_TIER,
        inc: String(position.incarnation),
        rev: String(position.revision),
        changed: Object.fromEntries(changed),
      })
    }
  })
}

/** Makes `known` equal to `now`. @returns the keys that differed, with their new marks */
function catchUp(known: Map<string, Uint8Array>, now: ReadonlyMap<string, Uint8Array>): [string, string][] {
  const changed: [string, string][] = []
  for (const [key, value] of now) {
    const before = known.get(key)
    if (before === value) continue
    known.set(key, value)
    if (before === undefined || Buffer.compare(before, value) !== 0) changed.push([key, valueMark(value)])
  }
  if (known.size === now.size) return changed
  for (const key of known.keys()) {
    if (now.has(key)) continue
    known.delete(key)
    changed.push([key, ''])
  }
  return changed
}
