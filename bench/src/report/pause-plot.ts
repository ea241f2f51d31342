import { axisTicks, lineAt, markup, picture, PICTURE_STYLE, px, STYLE_OF, textAt } from '@meridian/tax/page'
import type { Markup } from '@meridian/tax/page'
import { figure } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'

const PANEL = { left: 56, width: 380, top: 56, bottom: 236 }

/** The writes around the pauses of a run of `bench postgres`, as an SVG file. Undefined: it has recorded none. */
export function pausePlot(lines: readonly SpeedLine[]): string | undefined {
  const pauses = lines.filter(({ writes }) => writes?.length)
  if (pauses.length === 0) return undefined
  const all = pauses.flatMap(({ writes = [] }) => writes)
  const [firstMs, lastMs] = [Math.min(...all.map(([atMs]) => atMs)), Math.max(...all.map(([atMs]) => atMs))]
  const heights = axisTicks(Math.max(...all.map(([, tookMs]) => tookMs)), 4)
  const times = axisTicks(lastMs, 6).filter((tick) => tick <= lastMs)
  const yOf = (tookMs: number): number => PANEL.bottom - ((PANEL.bottom - PANEL.top) * tookMs) / (heights.at(-1) ?? 1)
  const titleOf = ({ what, ours, unit }: SpeedLine): string => `${what}: ${figure(ours)} ${unit}`
  const panel = (pause: SpeedLine, place: number): Markup[] => {
    const left = PANEL.left + place * (PANEL.left + PANEL.width)
    const xOf = (atMs: number): number => left + (PANEL.width * (atMs - firstMs)) / (lastMs - firstMs)
    return [
      textAt(left, 24, titleOf(pause), { look: 'small bold' }),
      textAt(left, 44, 'latency of each write, ms', { look: 'small soft' }),
      ...heights.flatMap((tick) => [
        lineAt(tick === 0 ? 'axis' : 'grid', left, yOf(tick), left + PANEL.width, yOf(tick)),
        textAt(left - 8, yOf(tick) + 4, figure(tick), { look: 'end small soft' }),
      ]),
      ...times.map((tick) => textAt(xOf(tick), PANEL.bottom + 18, figure(tick), { look: 'mid small soft' })),
      textAt(left + PANEL.width / 2, PANEL.bottom + 36, 'its acknowledgement, ms since the start of the pause', {
        look: 'mid small soft',
      }),
      ...(pause.writes ?? []).map(
        ([atMs, tookMs]) => markup`<circle class="meridian" cx="${px(xOf(atMs))}" cy="${px(yOf(tookMs))}" r="2"/>`,
      ),
    ]
  }
  const frame = {
    id: 'pause',
    title: 'Writes around the pause of a move',
    description: pauses.map(titleOf).join('; '),
    width: pauses.length * (PANEL.left + PANEL.width) + 24,
    height: PANEL.bottom + 52,
  }
  const surface = markup`<rect class="surface" width="100%" height="100%" rx="10"/>`
  return `${picture(frame, [STYLE_OF(PICTURE_STYLE), surface, ...pauses.flatMap(panel)]).markup}\n`
}
