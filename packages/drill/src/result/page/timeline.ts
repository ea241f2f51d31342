import { axisTicks, markup, px } from '@meridian/tax/page'
import type { Markup } from '@meridian/tax/page'
import type { Change, ClientLoad, DrillResult, Span } from '../drill-result.ts'
import { attemptNoun, timeText } from '../words.ts'

const WIDTH = 770
const LEFT = 138
const RIGHT = 4
const TOP = 20
const BAND = 16
const CHART = 24
/** The mean width of a character, with some room. */
const CHAR = 6.2

interface Band extends Span {
  /** The first that fits is shown. */
  readonly labels: readonly string[]
  readonly look: 'light' | 'mid' | 'deep' | 'empty' | 'fault'
}

interface Row {
  readonly title: string
  /** Begins a group of rows. */
  readonly head?: boolean
  readonly height: number
  readonly draw: (y: number) => readonly Markup[]
}

type Scale = (ms: number) => number

/** Steps, faults, owners, leaders and the share of acknowledged writes, on one axis of time. */
export function timeline(result: DrillResult): Markup {
  const { run, recovery, changes } = result
  // Setting the workload up may take long, and shows nothing.
  const firstWrite = Math.min(...result.load.clients.map(({ sent }) => firstSent(sent)))
  const startMs = Math.floor((firstWrite * result.load.intervalMs) / 1000) * 1000
  const endMs = Math.max(startMs + 1000, run.durationMs)
  const x: Scale = (ms) =>
    LEFT + ((Math.min(Math.max(ms, startMs), endMs) - startMs) / (endMs - startMs)) * (WIDTH - LEFT - RIGHT)
  const bands = (title: string, all: readonly Band[], head = false): Row[] =>
    all.length === 0 ? [] : [{ title, head, height: BAND, draw: (y) => all.map((band) => drawBand(band, x, y)) }]
  const held = (kind: Change['what'], of: string): Band[] =>
    heldBands(
      changes.filter(({ what, subject }) => what === kind && subject === of),
      endMs,
    )
  const heading = (title: string): Row => ({ title, head: true, height: BAND - 3, draw: () => [] })
  const rows = [
    ...bands('Steps', stepBands(result), true),
    ...faultLanes(result).flatMap((lane, at) => bands(at === 0 ? 'Faults' : '', lane, at === 0)),
    ...bands('Global leader', held('global-leader', ''), true),
    ...[...new Set(result.pairs.map(({ range }) => range))].flatMap((range) => [
      heading(`Range of ${range}`),
      ...bands('owner', held('owner', range)),
      ...bands('leader', held('leader', range)),
    ]),
    heading(`Share of ${attemptNoun(result)}s acknowledged within ${timeText(result.load.promptMs)}, by client`),
    ...result.load.clients.map((client): Row => ({
      title: client.region,
      height: CHART + 4,
      draw: (y) => drawShare(client, result.load.intervalMs, x, y + 2),
    })),
  ]
  let bottom = TOP
  const drawn = rows.map(({ title, head = false, height, draw }, at) => {
    const y = bottom + (head && at > 0 ? 9 : 2)
    bottom = y + height
    const label = head ? title : cut(title, LEFT - 16)
    return markup`${draw(y)}<text x="${head ? 0 : 10}" y="${px(y + height / 2 + 4)}" class="${head ? 'head' : 'soft'}">${label}</text>`
  })
  const grid = axisTicks(endMs / 1000, (10 * endMs) / (endMs - startMs))
    .filter((s) => s * 1000 >= startMs && s * 1000 <= endMs)
    .map((s) => {
      const at = x(s * 1000)
      return markup`<path class="grid" d="M${px(at)} ${TOP - 4}V${bottom}"/><text class="soft" x="${px(at)}" y="11" text-anchor="${at > WIDTH - 20 ? 'end' : 'middle'}">${s} s</text>`
    })
  const bracket =
    recovery === null
      ? null
      : drawBracket(recovery, `RTO ${recovery.open ? 'more than ' : ''}${timeText(recovery.ms)}`, x, bottom)
  return markup`<div class="wide" tabindex="0"><svg viewBox="0 0 ${WIDTH} ${bottom + 28}" role="img" aria-label="Timeline of the drill. The tables below have the same events.">
<defs><pattern id="hatch" width="5" height="5" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><path class="hatch" d="M2 0V5"/></pattern></defs>
${bracket}${grid}${drawn}</svg></div>`
}

const firstSent = (sent: readonly number[]): number =>
  Math.max(
    0,
    sent.findIndex((count) => count > 0),
  )

const cut = (text: string, width: number): string =>
  text.length * CHAR <= width ? text : `${text.slice(0, Math.floor(width / CHAR) - 1)}…`

function stepBands({ steps }: DrillResult): Band[] {
  return steps.flatMap(({ number, name, says, span }): Band[] =>
    span === null
      ? []
      : [
          {
            ...span,
            labels: [`${number}. ${says}`, `${number}. ${name}`, `${number}`],
            look: number % 2 === 0 ? 'mid' : 'light',
          },
        ],
  )
}

/** Faults that are in force together get rows of their own. */
function faultLanes({ faults }: DrillResult): Band[][] {
  const lanes: Band[][] = []
  for (const { fromMs, toMs, says, fault } of faults) {
    const band: Band = { fromMs, toMs, labels: [says, fault], look: 'fault' }
    const free = lanes.find((lane) => lane.every((other) => other.toMs < fromMs))
    if (free === undefined) lanes.push([band])
    else free.push(band)
  }
  return lanes
}

/** The first holder is light, and every other one dark. */
function heldBands(changes: readonly Change[], endMs: number): Band[] {
  return changes.map(({ atMs, to }, at) => ({
    fromMs: atMs,
    toMs: changes[at + 1]?.atMs ?? endMs,
    labels: [to],
    look: to === 'none' ? 'empty' : to === changes[0]?.to ? 'light' : 'deep',
  }))
}

function drawBand({ fromMs, toMs, labels, look }: Band, x: Scale, y: number): Markup {
  const width = Math.max(2.5, x(toMs) - x(fromMs))
  const label = labels.find((each) => each.length * CHAR + 6 <= width)
  const style = look === 'deep' ? 'on-deep' : look === 'fault' ? 'halo' : ''
  const text =
    label === undefined ? null : markup`<text class="${style}" x="${px(x(fromMs) + 4)}" y="${y + 12}">${label}</text>`
  return markup`<g><title>${labels[0] ?? ''}</title><rect class="${look}" x="${px(x(fromMs))}" y="${y}" width="${px(width)}" height="${BAND}"/>${text}</g>`
}

/** An interval in which nothing was due keeps the share of the one before it. */
function drawShare({ sent, skipped, prompt }: ClientLoad, intervalMs: number, x: Scale, y: number): readonly Markup[] {
  const first = firstSent(sent)
  const due = sent.map((count, at) => count + (skipped[at] ?? 0))
  const steps = due.map((count, at) =>
    at < first
      ? ''
      : `${count === 0 ? '' : `V${px(y + CHART * (1 - (prompt[at] ?? 0) / count))}`}H${px(x((at + 1) * intervalMs))}`,
  )
  return [
    markup`<path class="full" d="M${px(x(first * intervalMs))} ${y}H${WIDTH - RIGHT}"/><path class="share" d="M${px(x(first * intervalMs))} ${y + CHART}${steps.join('')}V${y + CHART}Z"/>`,
  ]
}

function drawBracket({ fromMs, toMs }: Span, label: string, x: Scale, bottom: number): Markup {
  const [from, to] = [px(x(fromMs)), px(x(toMs))]
  const middle = Math.min((x(fromMs) + x(toMs)) / 2, WIDTH - (label.length * CHAR) / 2 - RIGHT)
  return markup`<path class="outage" d="M${from} ${TOP - 3}V${bottom + 9}H${to}V${TOP - 3}Z"/><path class="rule" d="M${from} ${bottom + 4}v5H${to}v-5"/><text class="head" x="${px(middle)}" y="${bottom + 23}" text-anchor="middle">${label}</text>`
}
