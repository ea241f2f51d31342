import type { NodeId } from '@meridian/topology'
import { subscriptionOf } from '../stored/state-queries.ts'
import type { Overview } from '../stored/state.ts'

/** How many samples a result needs, and how many are kept. */
const SAMPLES = { min: 25, max: 100 }
/** The threshold for a warning. The alert `MeridianPostgresApplyBusy` uses the same value. */
const BUSY_SHARE = 0.7

/**
 * Measures how busy the apply worker of each permanent (`steady`) subscription is, by sampling its wait event. One
 * worker applies all changes from another region's database, and lag appears only when it is already saturated. The
 * agent reports this measurement as an early warning.
 */
export class ApplyLoad {
  #samples = new Map<NodeId, readonly boolean[]>()

  /** By source database, the fraction of recent samples in which its worker was busy. Absent with too few samples. */
  get shares(): Map<NodeId, number> {
    const known = [...this.#samples].filter(([, samples]) => samples.length >= SAMPLES.min)
    return new Map(known.map(([source, samples]) => [source, samples.filter(Boolean).length / samples.length]))
  }

  get notes(): string[] {
    return [...this.shares]
      .filter(([, share]) => share > BUSY_SHARE)
      .map(
        ([source, share]) =>
          `the apply worker for ${source} is busy ${Math.round(100 * share)} % of the time. At 100 % all its tenants fall behind`,
      )
  }

  /** @param json whether each running worker is busy, by the OID of its subscription */
  addSample(state: Overview, json: string | null | undefined): void {
    if (!json) return
    const workers = JSON.parse(json) as Partial<Record<string, boolean>>
    this.#samples = new Map(
      state.streams.flatMap(({ kind, name, source }) => {
        const isBusy = workers[String(subscriptionOf(state, name)?.oid)]
        if (kind !== 'steady' || isBusy === undefined) return []
        return [[source, [...(this.#samples.get(source) ?? []), isBusy].slice(-SAMPLES.max)] as const]
      }),
    )
  }
}
