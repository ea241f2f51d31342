import type { ExplainLeaderResponse, PlacementSettings } from '@meridian/protocol'
import { formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { millis } from '../../print/milliseconds.ts'
import { tableLines, wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const LABEL_WIDTH = 12

export function leaderJson(answer: ExplainLeaderResponse) {
  return {
    ...answer,
    surplusMs: answer.surplusMs ?? null,
    settings: answer.settings ?? null,
    candidates: answer.candidates.map(({ costMs, quorumMs, clients, ...candidate }) => ({
      ...candidate,
      costMs: costMs ?? null,
      quorumMs: costMs === undefined && quorumMs === 0 ? null : quorumMs,
      clients: clients.map(({ floorMs, ...client }) => ({
        ...client,
        floorMs: costMs === undefined && floorMs === 0 ? null : floorMs,
      })),
    })),
  }
}

export function leaderLines(answer: ExplainLeaderResponse, layout: Layout): string[] {
  const demand = [...sharesOf(answer.candidates)]
    .map(([region, share]) => `${region} ${Math.round(share * 100)}%`)
    .join(', ')
  const { leader, preferred, objective, placer, decision, reason, decidedMs, settings, surplusMs } = answer
  const fact = (label: string, text: string): string[] =>
    wrapText(printable(text), layout.width - LABEL_WIDTH - 1).map(
      (line, at) => `${(at === 0 ? label : '').padEnd(LABEL_WIDTH)} ${line}`,
    )
  return [
    ...fact('leader', leader === '' ? 'not known' : leader),
    ...fact('preferred', preferred === '' ? 'no preference: costs decide' : preferred),
    ...fact('objective', OBJECTIVES[objective] ?? objective),
    ...(settings === undefined ? [] : fact('moves', settingsText(settings))),
    ...fact('decision', `${decision}, for ${formatMs(Number(decidedMs))}, by ${placer === '' ? 'nobody' : placer}`),
    ...fact('because', reason),
    ...fact('demand', demand),
    ...(surplusMs === undefined
      ? []
      : fact('excess', `commits take ${millis(surplusMs)} ms longer than the floor, with any leader`)),
    '',
    ...candidateLines(answer, layout),
  ]
}

const OBJECTIVES: Readonly<Record<string, string>> = {
  mean: 'mean: the average commit time over all demand',
  worst: 'worst: the commit time of the farthest client',
}

function settingsText({ hysteresisShare, hysteresisMs, holdMs, cooldownMs }: PlacementSettings): string {
  const share = `${Math.round(hysteresisShare * 1000) / 10}% and ${formatMs(Number(hysteresisMs))}`
  return `if that saves ${share} for ${formatMs(Number(holdMs))}; at most every ${formatMs(Number(cooldownMs))}`
}

/** One row per candidate; one column per client region with the least time of a commit from there. */
function candidateLines({ candidates, leader }: ExplainLeaderResponse, layout: Layout): string[] {
  const asking = [...sharesOf(candidates).keys()]
  const table = tableLines(
    [
      { title: 'leader' },
      { title: 'cost ms', align: 'right' },
      { title: 'quorum', align: 'right' },
      ...asking.map((region) => ({ title: printable(region), align: 'right' as const, wrap: true })),
    ],
    candidates.map((candidate) => [
      { text: printable(candidate.region), tone: candidate.region === leader ? 'title' : 'plain' },
      millis(candidate.costMs),
      candidate.quorumMs === 0 && candidate.costMs === undefined ? '-' : millis(candidate.quorumMs),
      ...asking.map((region) => {
        const client = candidate.clients.find((each) => each.region === region)
        return client === undefined || (candidate.costMs === undefined && client.floorMs === 0)
          ? '-'
          : millis(client.floorMs)
      }),
    ]),
    layout,
  )
  const obstacles = candidates
    .filter(({ obstacle }) => obstacle !== '')
    .flatMap(({ region, obstacle }) =>
      wrapText(`${printable(region)}: ${printable(obstacle)}`, layout.width).map((line) => layout.paint('bad', line)),
    )
  return obstacles.length === 0 ? table : [...table, '', ...obstacles]
}

function sharesOf(candidates: ExplainLeaderResponse['candidates']): ReadonlyMap<string, number> {
  return new Map(candidates.flatMap(({ clients }) => clients.map(({ region, demand }) => [region, demand])))
}
