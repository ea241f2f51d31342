/** Operations of one kind under one leader. */
export interface SurplusSample {
  readonly count: number
  readonly p50Ms: number
  /** Mean of their floors. */
  readonly floorMs: number
}

/** Limit for servers whose reports are counted. Reports of further servers are ignored. */
export const SURPLUS_SOURCES_MAX = 256

/**
 * The time that commits take above their floors, ms: disks, processes, and the calls between them, as servers measured
 * it. It hardly depends on the leader's region, so it does not influence the placement. The floor is the minimum time
 * of a commit; floor and surplus together are the expected time. Neither contains the time between a client and its
 * server.
 */
export class Surplus {
  readonly #sources = new Map<string, { readonly commits: number; readonly sumMs: number }>()

  /** Replaces the earlier report of the source, because its counts start with the process. */
  told(source: string, samples: readonly SurplusSample[]): void {
    const commits = samples.reduce((sum, { count }) => sum + count, 0)
    // Servers of older releases may report a floor above the median.
    const sumMs = samples.reduce((sum, { count, p50Ms, floorMs }) => sum + count * Math.max(0, p50Ms - floorMs), 0)
    if (commits === 0) this.#sources.delete(source)
    else if (this.#sources.has(source) || this.#sources.size < SURPLUS_SOURCES_MAX) {
      this.#sources.set(source, { commits, sumMs })
    }
  }

  /** Mean over all reported commits. Undefined before the first report. */
  get ms(): number | undefined {
    let commits = 0
    let sumMs = 0
    for (const each of this.#sources.values()) {
      commits += each.commits
      sumMs += each.sumMs
    }
    return commits === 0 ? undefined : sumMs / commits
  }
}
