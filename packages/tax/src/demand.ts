import { sum } from '@meridian/topology'

/** As long as the placement waits before a move. So most of the demand it then uses is from after a shift. */
export const DEMAND_HALF_LIFE_MS = 30_000
/** Number of assumed commits, spread evenly over the regions, so that three real commits do not decide. */
export const DEMAND_PRIOR_COMMITS = 10
export const DEMAND_REGIONS_MAX = 64

/** Commits by client region. The weight of a commit halves after each half-life. */
export class Demand {
  readonly #nowMs: () => number
  readonly #halfLifeMs: number
  readonly #priorCommits: number
  readonly #weights = new Map<string, { readonly weight: number; readonly atMs: number }>()

  /**
   * @param options.nowMs monotonic.
   * @param options.halfLifeMs default 30 s.
   * @param options.priorCommits default 10; 0 makes the shares those of the commits alone.
   */
  constructor(options: { readonly nowMs: () => number; readonly halfLifeMs?: number; readonly priorCommits?: number }) {
    this.#nowMs = options.nowMs
    this.#halfLifeMs = options.halfLifeMs ?? DEMAND_HALF_LIFE_MS
    this.#priorCommits = options.priorCommits ?? DEMAND_PRIOR_COMMITS
  }

  /** Above DEMAND_REGIONS_MAX regions, the one with the least demand is removed. */
  record(region: string, commits = 1): void {
    const atMs = this.#nowMs()
    this.#weights.set(region, { weight: this.#weightOf(region, atMs) + commits, atMs })
    if (this.#weights.size <= DEMAND_REGIONS_MAX) return
    const [lightest] = [...this.commits()].sort(([, a], [, b]) => a - b)
    if (lightest !== undefined) this.#weights.delete(lightest[0])
  }

  /** Decayed commits by region. Servers exchange these, because commits can be added and shares cannot. */
  commits(): Map<string, number> {
    const nowMs = this.#nowMs()
    return new Map([...this.#weights.keys()].map((region) => [region, this.#weightOf(region, nowMs)]))
  }

  /**
   * Shares of the demand by region; their sum is 1. Empty if there are neither commits nor regions.
   * @param regions the assumed commits are spread over these; without commits they have equal shares
   * @param others the commits that other servers report, from `commits`
   */
  shares(regions: readonly string[] = [], others: readonly ReadonlyMap<string, number>[] = []): Map<string, number> {
    const sums = new Map(regions.map((region) => [region, this.#priorCommits / regions.length]))
    for (const seen of [this.commits(), ...others]) {
      for (const [region, commits] of seen) sums.set(region, (sums.get(region) ?? 0) + commits)
    }
    const total = sum(sums.values())
    if (total > 0) return new Map([...sums].map(([region, commits]) => [region, commits / total]))
    return new Map(regions.map((region) => [region, 1 / regions.length]))
  }

  #weightOf(region: string, nowMs: number): number {
    const known = this.#weights.get(region)
    return known === undefined ? 0 : known.weight * 0.5 ** ((nowMs - known.atMs) / this.#halfLifeMs)
  }
}
