import type { EventOf } from '@meridian/history'
import { within } from './drill-timeline.ts'
import type { DrillTimeline } from './drill-timeline.ts'
import type { Phase } from './drill-result.ts'
import { NS_PER_MS } from './gaps.ts'
import type { Gap } from './gaps.ts'

/** The runner polls. So it may see a change after the write that the change allowed. */
const SEEN_LATE_NS = 2000 * NS_PER_MS

/** Divides a gap at the changes that the runner saw. The phases add up to its length. */
export function phasesOf({ seen, msAt }: DrillTimeline, gap: Gap): readonly Phase[] {
  const changes = seen.filter(({ from, t }) => from !== '' && within(t, { from: gap.from, to: gap.to + SEEN_LATE_NS }))
  const ofRange = (kind: string): EventOf<'drill.seen'>[] =>
    changes.filter(({ what, subject }) => what === kind && subject === gap.range)
  const [moved] = ofRange('owner')
  const led = ofRange('leader').findLast(({ to }) => to !== 'none')
  if (moved === undefined && led === undefined) return []
  const owner =
    moved?.from ??
    seen.findLast(({ what, subject, t }) => what === 'owner' && subject === gap.range && t < gap.from)?.to
  const taken = changes.find(({ what, subject, from }) => what === 'region' && subject === owner && from === 'live')
  const noticed = changes.find(
    ({ what, subject, to, t }) =>
      t < ((taken ?? moved ?? led)?.t ?? t) &&
      (what === 'health'
        ? subject === owner && to !== 'ok'
        : what === 'leader' && subject === gap.range && to === 'none'),
  )
  const takeover =
    moved !== undefined &&
    (taken !== undefined || seen.some(({ subject, t }) => subject.startsWith(`takeover ${owner} `) && within(t, gap)))
  const ends: (readonly [Phase['name'], number | undefined])[] = [
    ...(takeover || moved === undefined ? [['detect', noticed?.t] as const] : []),
    ...(takeover ? [['confirm', taken?.t] as const] : []),
    ...(moved === undefined ? [] : [['commit', moved.t] as const]),
    ['open', led?.t],
    ['first-write', gap.open ? undefined : gap.to],
  ]
  let start = gap.from
  return ends.map(([name, seenAt]) => {
    if (seenAt === undefined) return { name, ms: null }
    const end = Math.min(Math.max(seenAt, start), gap.to)
    const ms = msAt(end) - msAt(start)
    start = end
    return { name, ms }
  })
}
