/** One way to move a tenant. */
export interface Choice {
  readonly tenant: string
  /** Above 0. */
  readonly gain: number
  /** What it takes of each limit, in their order. */
  readonly takes: readonly number[]
}

const SWEEPS_MAX = 8
/** The search ends when no plan can be better by more than this share. */
const CLOSE_ENOUGH = 0.005

/**
 * At most one choice for each tenant, with nearly the highest gain that the limits allow. This is a knapsack problem. Each limit gets
 * the price at which the demand for it just fits, and choices are taken in the order of their gain after these prices.
 *
 * @returns also the prices. With any prices, no plan gains more than the price of all limits, plus each tenant's best gain after prices
 */
export function choose<C extends Choice>(
  choices: readonly C[],
  limits: readonly number[],
): { chosen: C[]; prices: number[] } {
  const possible = choices.filter(({ takes }) => takes.every((amount, at) => amount <= (limits[at] ?? 0)))
  const tenants = [...Map.groupBy(possible, ({ tenant }) => tenant).values()]
  const prices = limits.map(() => 0)
  const priceOf = (amounts: readonly number[]): number =>
    prices.reduce((sum, price, at) => (price === 0 ? sum : sum + price * (amounts[at] ?? 0)), 0)
  const net = ({ gain, takes }: C): number => gain - priceOf(takes)
  const bound = (): number => tenants.reduce((sum, own) => sum + Math.max(0, ...own.map(net)), priceOf(limits))

  function reprice(at: number): void {
    prices[at] = 0
    const bids: { price: number; amount: number }[] = []
    for (const own of tenants) {
      let [using, otherwise, amount] = [0, 0, 0]
      for (const choice of own) {
        const [gain, taken = 0] = [net(choice), choice.takes[at]]
        if (taken === 0) otherwise = Math.max(otherwise, gain)
        else if (gain > using) [using, amount] = [gain, taken]
      }
      if (using > otherwise) bids.push({ price: (using - otherwise) / amount, amount })
    }
    let left = limits[at] ?? 0
    prices[at] = bids.sort((a, b) => b.price - a.price).find(({ amount }) => (left -= amount) < 0)?.price ?? 0
  }

  let best = { chosen: [] as C[], gain: 0 }
  for (let sweep = 0; sweep <= SWEEPS_MAX; sweep += 1) {
    const chosen = whileFitting(possible, net, limits)
    const gain = chosen.reduce((sum, choice) => sum + choice.gain, 0)
    if (gain > best.gain) best = { chosen, gain }
    if (best.gain >= (1 - CLOSE_ENOUGH) * bound()) break
    for (const [at, limit] of limits.entries()) if (limit < Infinity) reprice(at)
  }
  return { chosen: best.chosen, prices }
}

function whileFitting<C extends Choice>(
  choices: readonly C[],
  net: (choice: C) => number,
  limits: readonly number[],
): C[] {
  const left = [...limits]
  const chosen = new Map<string, C>()
  const fits = ({ takes }: C): boolean => takes.every((amount, at) => amount <= (left[at] ?? 0))
  const crowding = ({ takes }: C): number =>
    takes.reduce((sum, amount, at) => sum + (amount && amount / (left[at] ?? 0)), 0)
  const ranked = choices.map((choice) => ({ choice, gain: net(choice) })).sort((a, b) => b.gain - a.gain)
  for (const [rank, { choice: first, gain }] of ranked.entries()) {
    if (chosen.has(first.tenant) || !fits(first)) continue
    // A tenant that gains as much in two regions takes the emptier one.
    let choice = first
    for (
      let at = rank + 1, next = ranked[at];
      next?.gain === gain && next.choice.tenant === first.tenant;
      next = ranked[++at]
    )
      if (fits(next.choice) && crowding(next.choice) < crowding(choice)) choice = next.choice
    chosen.set(choice.tenant, choice)
    for (const [at, amount] of choice.takes.entries()) left[at] = (left[at] ?? 0) - amount
  }
  return [...chosen.values()]
}
