import { eventsOf } from '@meridian/history'
import type { EventOf, HistoryEvent, SqlLane, SqlTable, SqlWrite } from '@meridian/history'
import { RANGES } from './lanes.ts'

export type Operation = EventOf<'sql'>

/**
 * What has become of a write. `listed`: the quarantine has the rows that the owners lack. `torn`: one half is present or
 * listed, and the other is neither. `unread`: an owner could not be read.
 */
export type Fate = 'present' | 'listed' | 'absent' | 'torn' | 'unread'

const WRITES: Readonly<Record<SqlWrite, readonly SqlTable[]>> = {
  insert: ['entries'],
  'routed-insert': ['entries'],
  unique: ['values'],
  mixed: ['entries', 'users'],
  global: ['users'],
  counter: ['entries'],
  register: ['entries'],
  restricted: ['entries'],
}

export const isWrite = (operation: SqlLane['operation']): operation is SqlWrite => Object.hasOwn(WRITES, operation)

/** The tables in which a write inserts a row with its id. */
export function tablesOf({ operation, range }: SqlLane): readonly SqlTable[] {
  if (!isWrite(operation)) return []
  return range === RANGES.global ? ['users'] : WRITES[operation]
}

/** A history of every kind of write, sorted for its checks. */
export class WriteLedger {
  readonly history: readonly HistoryEvent[]
  readonly plan: EventOf<'sql.workload'>
  /** In the order in which they ended. */
  readonly writes: readonly Operation[]
  /** All operations but those that warmed the sessions up. */
  readonly measured: readonly Operation[]
  /** Whether the quarantine was read completely. */
  readonly isListed: boolean
  readonly #byId: ReadonlyMap<string, Operation>
  readonly #stored = new Map<string, ReadonlyMap<string, string | null>>()
  readonly #listed = new Map<string, number>()

  private constructor(history: readonly HistoryEvent[], plan: EventOf<'sql.workload'>) {
    this.history = history
    this.plan = plan
    this.writes = eventsOf(history, 'sql').filter(({ operation }) => isWrite(operation))
    this.measured = eventsOf(history, 'sql').filter(({ t0 }) => t0 >= plan.t)
    this.#byId = new Map(this.writes.map((write) => [write.id, write]))
    for (const { table, range, rows } of eventsOf(history, 'sql.stored'))
      this.#stored.set(`${table} ${range}`, new Map(rows))
    const list = eventsOf(history, 'sql.listed').at(-1)
    this.isListed = list?.complete === true
    for (const [table, name] of list?.rows ?? [])
      this.#listed.set(`${table} ${name}`, this.timesListed(table, name) + 1)
  }

  /** Undefined for the history of another workload. */
  static of(history: readonly HistoryEvent[]): WriteLedger | undefined {
    const [plan] = eventsOf(history, 'sql.workload')
    return plan && new WriteLedger(history, plan)
  }

  write(id: string | undefined): Operation | undefined {
    return this.#byId.get(id ?? '')
  }

  /** The rows that the owner has, by name. Undefined if they were not read. */
  stored(table: SqlTable, range: string): ReadonlyMap<string, string | null> | undefined {
    return this.#stored.get(`${table} ${table === 'users' ? RANGES.global : range}`)
  }

  timesListed(table: SqlTable, name: string): number {
    return this.#listed.get(`${table} ${name}`) ?? 0
  }

  fateOf(write: Operation): Fate {
    const [first = 'unread', second = first] = tablesOf(write).map((table): Fate => {
      const isPresent = this.stored(table, write.range)?.has(write.id)
      if (isPresent === undefined) return 'unread'
      return isPresent ? 'present' : this.timesListed(table, write.id) > 0 ? 'listed' : 'absent'
    })
    if (first === second) return first
    if (first === 'unread' || second === 'unread') return 'unread'
    return first === 'absent' || second === 'absent' ? 'torn' : 'listed'
  }

  /** Names an operation in a finding, with the seconds since the drill or the load began. */
  describe({ id, operation, region, range, t0 }: Operation): string {
    return `${id} (${operation} in ${region} for ${range}, at ${((t0 - this.#beganAt) / 1e9).toFixed(1)} s)`
  }

  get #beganAt(): number {
    return eventsOf(this.history, 'drill.begin')[0]?.t ?? this.plan.t
  }
}
