import type { Clock } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Session } from './session.ts'

/** The average time between samples. It is random, because fixed times would meet the stream's heartbeats always or never. */
const SAMPLE_EVERY_MS = 200
/** How many samples a result needs, and how many are kept. */
const SAMPLES = { min: 25, max: 100 }
/** The threshold for a warning. The alert `MeridianPostgresApplyBusy` uses the same value. */
const BUSY_SHARE = 0.7

const BUSY = `select s.subname as name, a.wait_event is distinct from 'LogicalApplyMain' as "isBusy"
  from pg_stat_get_subscription(null) w join pg_subscription s on s.oid = w.subid, pg_stat_get_activity(w.pid) a
  where w.relid is null and a.backend_type is not null`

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

  async run(session: Session, clock: Clock, signal: AbortSignal): Promise<void> {
    for (;;) {
      await clock.sleep(2 * SAMPLE_EVERY_MS * Math.random(), signal)
      const steady = session.state.streams.filter(({ kind }) => kind === 'steady')
      const workers =
        steady.length === 0
          ? []
          : await session.connections.use((db) => rows<{ name: string; isBusy: boolean }>(db, BUSY))
      this.#samples = new Map(
        steady.flatMap(({ name, source }) =>
          workers
            .filter((worker) => worker.name === name)
            .map(({ isBusy }) => [source, [...(this.#samples.get(source) ?? []), isBusy].slice(-SAMPLES.max)] as const),
        ),
      )
    }
  }
}
