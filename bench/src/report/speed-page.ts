import { lineAt, markup, PAGE_STYLE, picture, rectAt, textAt, trusted } from '@meridian/tax/page'
import type { Markup } from '@meridian/tax/page'
import type { ScaleLine } from '../documents/scale-figures.ts'
import { figure, linesOf, runText } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { verdictOf } from '../verdict.ts'

/** The benchmarks of the page, in its order: the name of the command and of the results file, and a title. */
const SECTIONS = [
  ['map', "The router's map"],
  ['region', 'One region server'],
  ['scale', 'Many nodes, with faults'],
  ['contention', 'Global changes at the same time'],
  ['transfer', 'A planned transfer'],
  ['idle', 'Doing nothing'],
] as const

const [WIDTH, LABELS, VALUES, ROW] = [524, 200, 92, 24]

interface Bar {
  readonly label: string
  readonly value: number
  readonly isOurs: boolean
}

/** One HTML file that loads no other files. The same results give the same bytes. @param results the text of each file, by name */
export function renderSpeedPage(results: ReadonlyMap<string, string>): string {
  const sections = SECTIONS.flatMap(([name, title]) => {
    const text = results.get(name)
    return text === undefined ? [] : [{ name, title, text, ...linesOf<SpeedLine>(text, 'speed') }]
  })
  const tally = (lines: readonly SpeedLine[]): string => {
    const goals = lines.flatMap(({ goal }) => goal ?? [])
    return goals.length === 0 ? 'guard' : `${goals.filter(({ met }) => met).length} of ${goals.length} goals`
  }
  return markup`<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1"><meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'"><title>The speed of Meridian</title><style>${trusted(PAGE_STYLE)}.pair>figure{width:${WIDTH}px}.pair .goals{margin:0;font-size:14px}.pair .goals li{padding:3px 0;grid-template-columns:6em 1fr}</style></head>
<body><main><header><p class="over">Meridian · speed</p><h1>Meridian beside plain solutions</h1><p class="finding">Shorter bars are better, except for rates. Meridian is orange. The blue bars are plain solutions, measured in the same run. Dashed lines are goals. A guard has none: it shows if a figure gets worse. Compare ratios: times depend on the machine.</p></header>
<div class="tiles">${sections.map(({ title, lines }) => markup`<div class="tile"><b>${tally(lines)}</b><span>${title}</span></div>`)}</div>
${sections.map(
  ({ name, title, text, run, lines }) =>
    markup`<section><h2>${title}</h2><p><code>./meridian bench ${name}</code> · ${runText(run)}</p><div class="pair">${[
      ...Array.from(Map.groupBy(lines, ({ what }) => what).values(), (same, at) => question(`${name}-${at}`, same)),
      ...steps(linesOf<ScaleLine>(text, 'scale').lines),
    ]}</div></section>\n`,
)}<footer>Made by <code>./meridian bench render</code>. docs/internals/benchmark-methods.md says how each figure is measured.</footer></main></body></html>
`.markup
}

/** @param lines at least one, all about the same figure */
function question(id: string, lines: readonly SpeedLine[]): Markup {
  const [{ what, unit, ours }] = lines as readonly [SpeedLine]
  const peers = new Map(lines.flatMap(({ peer, theirs = 0 }) => (peer === undefined ? [] : [[peer, theirs] as const])))
  const bars = [
    { label: 'Meridian', value: ours, isOurs: true },
    ...Array.from(peers, ([label, value]) => ({ label, value, isOurs: false })),
  ]
  const marks = lines.flatMap(({ goal }) => goal?.most ?? [])
  const verdicts = lines.map(({ goal, peer, theirs = 0 }) => {
    if (goal === undefined) return null
    const beside =
      peer === undefined || ours <= 0 ? '' : `; beside ${peer}: ${(ours / theirs).toFixed(2)} times as much`
    return markup`<li><b class="${goal.met ? 'met' : 'missed'}">${verdictOf(goal.met)}</b><span>goal: ${goal.text}${beside}</span></li>`
  })
  return markup`<figure><figcaption>${what}</figcaption>${chart(id, what, unit, bars, marks)}<ul class="goals">${verdicts}</ul></figure>`
}

function steps(lines: readonly ScaleLine[]): Markup[] {
  const of = (
    id: string,
    title: string,
    unit: string,
    some: readonly ScaleLine[],
    value: (line: ScaleLine) => number,
  ) => {
    const bars = some.map((line) => ({ label: line.step, value: Number(value(line).toPrecision(3)), isOurs: true }))
    return markup`<figure><figcaption>${title}</figcaption>${chart(id, title, unit, bars, [])}</figure>`
  }
  if (lines.length === 0) return []
  const faults = lines.filter(({ step }) => !step.endsWith('calm'))
  return [
    of('took', 'how long each step takes', 's', faults, ({ tookMs }) => tookMs / 1000),
    of('loop', 'delay of the event loop in each step, p99.9', 'ms', lines, ({ loopP999Ms }) => loopP999Ms),
  ]
}

/** Bars on a linear scale from 0. */
function chart(id: string, title: string, unit: string, bars: readonly Bar[], marks: readonly number[]): Markup {
  const most = Math.max(...bars.map(({ value }) => value), ...marks) || 1
  const lengthOf = (value: number): number => (Math.max(0, value) / most) * (WIDTH - LABELS - VALUES)
  const height = ROW * bars.length + 4
  const description = bars.map(({ label, value }) => `${label}: ${figure(value)} ${unit}`).join('; ')
  const drawn = picture({ id, title, description, width: WIDTH, height }, [
    ...bars.flatMap(({ label, value, isOurs }, row) => [
      textAt(LABELS - 8, ROW * row + 18, label, { look: 'end soft', charsMax: 25 }),
      rectAt(isOurs ? 'meridian' : 'path', {
        x: LABELS,
        y: ROW * row + 5,
        width: Math.max(2, lengthOf(value)),
        height: 17,
      }),
    ]),
    ...marks.map((mark) => lineAt('goal', LABELS + lengthOf(mark), 0, LABELS + lengthOf(mark), height)),
    ...bars.map(({ value, isOurs }, row) =>
      textAt(LABELS + lengthOf(value) + 8, ROW * row + 18, `${figure(value)} ${unit}`, {
        look: isOurs ? 'bold halo' : 'halo',
      }),
    ),
  ])
  return markup`<div class="wide">${drawn}</div>`
}
