import type { ListTenantTaxResponse, TaxWindow, TenantTax } from '@meridian/protocol'
import { costModel, sumOfFlows } from '@meridian/tax'

export const DAY_MS = 86_400_000
/** With more of a region's window missing, there is no advice. */
const MISSING_SHARE_MAX = 0.1
/** A shorter window would make a rate of a single report, ms. */
const WINDOW_MS_MIN = 2000

/** What one tenant would save with another owner. */
export interface Gain {
  readonly region: string
  /** For each transaction. */
  readonly savingMs: number
  readonly dailySavingMs: number
  /** Of what the tenant loses with its owner, 0 to 1. */
  readonly share: number
}

export const lengthOf = (window: TaxWindow | undefined): number => (window ? window.toWallMs - window.fromWallMs : 0)

/** For each region with gaps, the share of the window that they cover. One that has not ended counts as all. */
function missingShares({ unknown, window }: ListTenantTaxResponse): [string, number][] {
  const lengthMs = Math.max(WINDOW_MS_MIN, lengthOf(window))
  return Array.from(
    Map.groupBy(unknown, ({ region }) => region),
    ([region, gaps]) => {
      let [missingMs, untilMs] = [0, -Infinity]
      for (const { fromWallMs, toWallMs, ongoing } of gaps.toSorted((a, b) => a.fromWallMs - b.fromWallMs)) {
        // The part before the window counts too: it may hide the first transactions. But not more than a window of it.
        const fromMs = Math.max(fromWallMs, untilMs, (window?.fromWallMs ?? 0) - lengthMs)
        missingMs += ongoing ? lengthMs : Math.max(0, toWallMs - fromMs)
        untilMs = Math.max(untilMs, toWallMs)
      }
      return [region, Math.min(1, missingMs / lengthMs)]
    },
  )
}

/** Why the counts allow no advice. */
export function gapObjection(tax: ListTenantTaxResponse): string | undefined {
  const [region] = missingShares(tax).find(([, share]) => share > MISSING_SHARE_MAX) ?? []
  const gap = tax.unknown.findLast((each) => each.region === region)
  return gap && `too many counts of ${gap.region} are missing: ${gap.reason}`
}

/**
 * The regions in which a tenant would lose less, the best first, whether it may be there or not. A gap counts against a move: as if
 * the tenant's transactions had gone on at their usual rate in the region of the gap, if that region is the worse for the move.
 */
export function gainsIn(tax: ListTenantTaxResponse): (tenant: TenantTax) => Gain[] {
  const { world = { home: '', databases: [], distances: [] }, window } = tax
  const predict = costModel(world)
  const missing = missingShares(tax)
  const days = Math.max(WINDOW_MS_MIN, lengthOf(window)) / DAY_MS
  return ({ owner, flows, predictions, usage = sumOfFlows(flows) }) => {
    if (usage.transactions === 0) return []
    const costMs = (region: string): number =>
      (predictions.find((each) => each.region === region) ?? { cost: predict(flows, region) }).cost?.totalMs ?? NaN
    const presentMs = costMs(owner)
    const gains = world.databases.flatMap(({ region }): Gain[] => {
      let savedMs = presentMs - costMs(region)
      for (const [clientRegion, share] of savedMs > 0 ? missing : []) {
        const thereMs = (at: string): number => predict([{ clientRegion, owner, usage }], at)?.totalMs ?? NaN
        savedMs -= (share / (1 - share)) * Math.max(0, thereMs(region) - thereMs(owner))
      }
      const savingMs = savedMs / usage.transactions
      return savedMs > 0 ? [{ region, savingMs, dailySavingMs: savedMs / days, share: savedMs / presentMs }] : []
    })
    return gains.sort((a, b) => b.savingMs - a.savingMs)
  }
}
