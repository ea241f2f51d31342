import type { Clock } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Session } from './session.ts'

/** On average. Looks at fixed times would meet the marks always or never. */
const LOOK_EVERY_MS = 200
const LOOKS = { min: 25, max: 100 }
/** The alert `MeridianPostgresApplyBusy` has the same. */
const BUSY_SHARE = 0.7

const BUSY = `select s.subname as name, a.wait_event is distinct from 'LogicalApplyMain' as "isBusy"
  from pg_stat_get_subscription(null) w join pg_subscription s on s.oid = w.subid, pg_stat_get_activity(w.pid) a
  where w.relid is null and a.backend_type is not null`

/** One process applies all changes of another database. Lag shows only that it is too late, so this tells how busy it is. */
export class ApplyLoad {
  #looks = new Map<NodeId, readonly boolean[]>()

  /** By source, the share of the recent time in which its worker did not wait for changes. Absent if that is not known. */
  get shares(): Map<NodeId, number> {
    const known = [...this.#looks].filter(([, looks]) => looks.length >= LOOKS.min)
    return new Map(known.map(([source, looks]) => [source, looks.filter(Boolean).length / looks.length]))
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
      await clock.sleep(2 * LOOK_EVERY_MS * Math.random(), signal)
      const steady = session.state.streams.filter(({ kind }) => kind === 'steady')
      const workers =
        steady.length === 0
          ? []
          : await session.connections.use((db) => rows<{ name: string; isBusy: boolean }>(db, BUSY))
      this.#looks = new Map(
        steady.flatMap(({ name, source }) =>
          workers
            .filter((worker) => worker.name === name)
            .map(({ isBusy }) => [source, [...(this.#looks.get(source) ?? []), isBusy].slice(-LOOKS.max)] as const),
        ),
      )
    }
  }
}
