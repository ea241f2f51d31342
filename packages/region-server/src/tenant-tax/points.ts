import type { TaxFlow, TaxPoint, TaxWindow, TaxWorld, UsageSlice } from '@meridian/protocol'
import { lostMsOf, sumOfFlows } from '@meridian/tax'
import { flowOf, summedFlows } from './price-tenants.ts'

/** One tenant's slices of all regions. One region may have joined slices that another has not yet: then the longer one counts. */
export function pointsOf(
  answers: ReadonlyMap<string, { readonly slices: readonly UsageSlice[] }>,
  world: TaxWorld,
  window: TaxWindow,
): TaxPoint[] {
  const slices = [...answers]
    .flatMap(([region, answer]) =>
      answer.slices.map(({ rows, ...time }) => ({
        ...time,
        flows: rows.filter(({ isRest }) => !isRest).map((row) => flowOf(region, row, world)),
      })),
    )
    .filter(({ flows }) => flows.length > 0)
    .toSorted((a, b) => a.fromWallMs - b.fromWallMs || b.toWallMs - a.toWallMs)
  const joined: (TaxWindow & { flows: TaxFlow[] })[] = []
  for (const slice of slices) {
    const last = joined.at(-1)
    if (last === undefined || slice.fromWallMs >= last.toWallMs) joined.push(slice)
    else last.flows.push(...slice.flows)
  }
  return joined.map(({ fromWallMs, toWallMs, flows }) => {
    const usage = sumOfFlows(flows)
    const from = Math.max(fromWallMs, Math.min(window.fromWallMs, toWallMs - 1))
    return { fromWallMs: from, toWallMs, usage, lostMs: lostMsOf(usage), flows: summedFlows(flows) }
  })
}
