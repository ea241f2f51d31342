import { RegionLeases } from '@meridian/agent/fence'
import type { Clock } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import { endLeases, renewLease } from '../fence/fence.ts'
import { streamName, tagOf } from './names.ts'
import type { Session } from './session.ts'
import { ledTerms } from './state.ts'
import type { Term } from './state.ts'

const MARK_EVERY_MS = 200

/** Region leases that tell when they change. */
export class WatchedLeases extends RegionLeases {
  readonly #onChange: () => void

  constructor(onChange: () => void) {
    super()
    this.#onChange = onChange
  }

  override confirmed(...grant: Parameters<RegionLeases['confirmed']>): void {
    super.confirmed(...grant)
    this.#onChange()
  }

  override drop(): void {
    super.drop()
    this.#onChange()
  }
}

/** Copies the region leases into the fence, which ends by itself when nobody does. */
export async function passLeasesOn(session: Session, leaseLeft: (term: Term) => number | undefined): Promise<void> {
  const terms = ledTerms(session.state).filter((term) => leaseLeft(term) !== undefined)
  // Most ranges have the same lease, and get it in one statement.
  for (const alike of Map.groupBy(terms, (term) => Math.floor((leaseLeft(term) ?? 0) / 100)).values()) {
    const shards = alike.map(({ shard }) => shard)
    const least = (): number => Math.min(...alike.map((term) => leaseLeft(term) ?? 0))
    await session.connections.use((db) => renewLease(db, shards, least))
  }
}

/** Ends the leases of the fence. Then it raises the marks: a standby that has one of them has every commit of its shard. */
export async function stopWrites(session: Session): Promise<void> {
  const terms = ledTerms(session.state).map(({ id }) => id)
  await session.forSteps.use(async (db) => {
    await endLeases(db)
    await db.query('update meridian.mark set n = n + 1 where term = any($1) and barrier is null', [terms])
  })
}

/** Updates the marks of all terms. A standby's last mark tells how far it is, in time and in order. */
export async function writeMarks(
  session: Session,
  synchronousStandby: NodeId | undefined,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    await clock.sleep(MARK_EVERY_MS, signal)
    const { state } = session
    const terms = ledTerms(state).map(({ id }) => id)
    if (terms.length === 0 || state.standing !== 'resumed') continue
    const isAwaited = (term: string): boolean =>
      synchronousStandby !== undefined && state.synchronousNames.includes(streamName(term, tagOf(synchronousStandby)))
    await session.connections.use((db) =>
      db.query({
        name: 'meridian marks',
        // A step that has a mark locked may wait for a standby. The other marks go on.
        text: `update meridian.mark set n = n + 1, wall_ms = meridian.now_ms(), tables = $2, columns = $3, level = $6,
                 synchronous = case when term = any($4) then $5 end
               where term in (select term from meridian.mark where term = any($1) and barrier is null for update skip locked)`,
        values: [terms, state.tables, state.columns, terms.filter(isAwaited), synchronousStandby, state.schema.level],
      }),
    )
  }
}
