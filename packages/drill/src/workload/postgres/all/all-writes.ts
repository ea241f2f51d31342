import type { SqlOperationEvent } from '@meridian/history'
import { pollUntil, withTimeLimit } from '@meridian/loop'
import { untilDone } from '../../../wait-until.ts'
import { QUARANTINE_WAIT_MS } from '../../final-reads.ts'
import { clientName } from '../../layout.ts'
import { seededRandom } from '../../seeded-random.ts'
import type { WorkloadOptions } from '../../workload.ts'
import { TOTAL } from '../ledger.ts'
import { addressOf } from '../proxies.ts'
import type { RegionProxy } from '../proxies.ts'
import { SqlSessions } from '../sql-sessions.ts'
import { awaitClaims, recordResidency } from './inspect.ts'
import { laneName, planLanes } from './lanes.ts'
import type { Lane } from './lanes.ts'
import { createRows } from './lane-rows.ts'
import { isSynchronous } from './site.ts'
import type { Site } from './site.ts'
import { STATEMENTS } from './statements.ts'
import type { Attempt } from './statements.ts'

/** A lane tries again so soon after a failure, so that its pause ends with the outage. */
const AGAIN_AFTER_MS = 300
/** The racers for a unique value begin within this time, so that each can win. */
const RACE_MS = 300
const RESIDENCY_EVERY_MS = 10_000
/** The sessions of a region that has just returned must log in again, and then take turns at each counter. */
const HEALING_MS_MIN = 30_000
const WARM_UP_MS_MAX = 120_000
/** At the end, unfinished operations get this long. */
const GRACE_MS = 5000
/** A region makes no further reads of tenants' rows, or of global rows, while so many of that sort are unfinished. */
const FOLLOWING_READS_MAX = 3
/** The read that follows each kind of write. */
const READS_AFTER: Readonly<Partial<Record<Lane['operation'], Lane['operation']>>> = {
  register: 'register-read',
  global: 'next-request',
  mixed: 'next-request',
  'routed-insert': 'search',
}
const ERROR_CHARS_MAX = 300

/** A lane while it runs. */
interface Runner {
  readonly lane: Lane
  readonly sessions: SqlSessions
  count: number
  /** When its latest successful operation was sent, ns. */
  succeededAt: number
}

/** The sessions in which a region reads what has just been written. */
interface Reader {
  readonly sessions: SqlSessions
  /** Reads that wait for a lost owner must not keep the region from reading global rows. */
  readonly unfinished: Record<'global' | 'tenants', number>
}

/** Makes every kind of write beside the transfers, and records what the clients see. */
export class AllWrites implements AsyncDisposable {
  readonly lanes: readonly Lane[]
  readonly #options: WorkloadOptions
  readonly #site: Site
  readonly #isSynchronous: boolean
  readonly #runners: readonly Runner[]
  readonly #readers: ReadonlyMap<string, Reader>
  readonly #random: () => number
  /** From then on, each lane makes its last successful operation at once. */
  readonly #ending = new AbortController()
  readonly #stopping = new AbortController()
  readonly #running = new Set<Promise<unknown>>()
  #operations = 0
  #endedAt = Infinity

  private constructor(options: WorkloadOptions, site: Site, clients: readonly RegionProxy[], synchronous: boolean) {
    this.#options = options
    this.#site = site
    this.#isSynchronous = synchronous
    this.#random = seededRandom(options.seed + 1)
    const sessionsAt = (proxy: RegionProxy, tenant?: string): SqlSessions =>
      new SqlSessions(addressOf(proxy, tenant), clientName(options.id, proxy.region), { plain: true })
    this.lanes = planLanes({
      proxies: site.proxies,
      clients,
      restricted: site.restricted?.tenant,
      allowsMixed: !synchronous,
      rate: options.spec.rate,
    })
    this.#runners = clients.flatMap((proxy) =>
      this.lanes
        .filter(({ region }) => region === proxy.region)
        .map((lane) => {
          const named = lane.operation === 'insert' ? lane.tenant : undefined
          return { lane, sessions: sessionsAt(proxy, named), count: 0, succeededAt: 0 }
        }),
    )
    this.#readers = new Map(
      clients.map((proxy) => [proxy.region, { sessions: sessionsAt(proxy), unfinished: { global: 0, tenants: 0 } }]),
    )
  }

  /** Resolves when each lane has worked once. The accounts of the transfers must exist. */
  static async open(options: WorkloadOptions, site: Site, clients: readonly RegionProxy[]): Promise<AllWrites> {
    const { context } = options
    const [synchronous] = await Promise.all([isSynchronous(context, site), awaitClaims(context, site)])
    if (synchronous) context.terminal.note('the workload leaves out mixed transactions, which synchronous mode refuses')
    await using opened = new AsyncDisposableStack()
    const all = opened.use(new AllWrites(options, site, clients, synchronous))
    await createRows(options, site, all.lanes)
    await all.#warmUp()
    opened.move()
    return all
  }

  start(): void {
    const { recorder, context } = this.#options
    const { proxies, restricted = null } = this.#site
    recorder.record({
      kind: 'sql.workload',
      lanes: this.lanes.map(({ operation, region, range }) => ({ operation, region, range })),
      regions: proxies.map(({ region }) => region),
      total: TOTAL * (proxies.length + (restricted === null ? 0 : 1)),
      restricted,
      synchronous: this.#isSynchronous,
    })
    for (const runner of this.#runners) this.#track(this.#repeat(runner))
    const { signal } = this.#stopping
    const watchResidency = async (): Promise<void> => {
      while (!signal.aborted) {
        await recordResidency(this.#options, this.#site)
        await context.clock.sleep(RESIDENCY_EVERY_MS, signal).catch(() => {})
      }
    }
    this.#track(watchResidency())
  }

  /** Later operations log in again. */
  renew(): void {
    for (const { sessions } of [...this.#runners, ...this.#readers.values()]) sessions.renew()
  }

  /** Waits until each lane has succeeded once more, or the time is over. The history shows which it was. */
  async awaitHealing({ context, recorder, quarantineWaitMs = QUARANTINE_WAIT_MS }: WorkloadOptions): Promise<void> {
    const { clock, signal, terminal } = context
    const { t } = recorder.record({ kind: 'sql.end' })
    this.#endedAt = t
    this.#ending.abort(new Error('ended'))
    await pollUntil(
      () => this.#runners.find(({ succeededAt }) => succeededAt < t),
      (late) => late === undefined,
      {
        clock,
        signal,
        everyMs: 100,
        limitMs: Math.max(quarantineWaitMs, HEALING_MS_MIN),
        onWait: (late) => terminal.progress(`waiting for ${late && laneName(late.lane)}`),
      },
    )
  }

  /** Every operation has an outcome when this resolves, and all sessions are closed. */
  async stop(): Promise<void> {
    this.#stopping.abort(new Error('stopped'))
    await withTimeLimit(this.#options.context.clock, GRACE_MS, async (late) => {
      late.addEventListener('abort', () => this.#close())
      while (this.#running.size > 0) await Promise.all(this.#running)
    })
    this.#close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#close()
    await this.stop()
  }

  #close(): void {
    for (const { sessions } of [...this.#runners, ...this.#readers.values()]) sessions[Symbol.dispose]()
  }

  #track(work: Promise<unknown>): void {
    const tracked = work.finally(() => this.#running.delete(tracked))
    this.#running.add(tracked)
  }

  /** A session's first visit to a database takes several round trips, which would look like a pause. */
  async #warmUp(): Promise<void> {
    const { clock, signal, terminal } = this.#options.context
    const waiting = { clock, signal, printer: terminal, limitMs: WARM_UP_MS_MAX }
    await Promise.all(
      this.#runners.map((runner) =>
        untilDone(waiting, `the first ${laneName(runner.lane)}`, async () => {
          if (this.#stopping.signal.aborted) return
          const { status, error } = await this.#step(runner)
          if (status !== 'ok') throw new Error(error)
        }),
      ),
    )
  }

  /** Makes one operation in each interval, at a random moment. It skips the intervals in which one is still running. */
  async #repeat(runner: Runner): Promise<void> {
    const { clock } = this.#options.context
    const { signal } = this.#stopping
    const { everyMs, operation } = runner.lane
    const isRacer = operation === 'unique'
    const stoppingOrEnding = AbortSignal.any([signal, this.#ending.signal])
    for (let hasFailed = false; runner.succeededAt < this.#endedAt;) {
      const round = Math.floor(clock.nowMs() / everyMs) + 1
      const dueMs = round * everyMs + this.#random() * Math.min(everyMs, isRacer ? RACE_MS : Infinity)
      await (
        hasFailed ? clock.sleep(AGAIN_AFTER_MS, signal) : clock.sleep(dueMs - clock.nowMs(), stoppingOrEnding)
      ).catch(() => {})
      if (signal.aborted) return
      // In every third round each takes a value of its own, so that the losers show that they can write too.
      const race: number | undefined =
        isRacer && !hasFailed && !stoppingOrEnding.aborted && round % 3 !== 0 ? round : undefined
      const { status, code } = await this.#step(runner, race)
      hasFailed = status !== 'ok' && (race === undefined || code !== '23505')
    }
  }

  /** @param race the round in which all regions try to take the same unique value */
  async #step(runner: Runner, race?: number): Promise<SqlOperationEvent> {
    const { lane, sessions } = runner
    const number = (runner.count += 1)
    const own = `${lane.region}/${lane.range}/${number}`
    const subject = lane.operation === 'unique' ? `${this.#options.id}/${race ?? own}` : lane.subject
    const done = await this.#send(sessions, { ...lane, subject }, number)
    if (done.status !== 'ok') return done
    runner.succeededAt = done.t0
    const operation = READS_AFTER[lane.operation]
    if (operation === undefined) return done
    // Each region in turn must see the write at once.
    const regions = [...this.#readers.keys()]
    const region = regions[number % regions.length] ?? lane.region
    this.#follow({ ...lane, operation, region, subject: lane.subject || done.id })
    return done
  }

  /** Reads in another session, and does not wait: a reader in a lost region must not pause the writer. */
  #follow(read: Lane): void {
    const reader = this.#readers.get(read.region)
    const sort = read.tenant === '' ? 'global' : 'tenants'
    if (reader === undefined || reader.unfinished[sort] >= FOLLOWING_READS_MAX) return
    reader.unfinished[sort] += 1
    this.#track(this.#send(reader.sessions, read, 0).finally(() => (reader.unfinished[sort] -= 1)))
  }

  async #send(sessions: SqlSessions, lane: Lane, number: number): Promise<SqlOperationEvent> {
    const { recorder, id: run } = this.#options
    const { operation, region, range, tenant, subject } = lane
    const [id, t0] = [`op-${(this.#operations += 1)}`, recorder.now()]
    let attempt: Attempt | undefined
    const { status, code, error } = await sessions.run((db) => {
      attempt = { db, run, id, tenant, subject, number }
      return STATEMENTS[operation](attempt)
    })
    const event: SqlOperationEvent = {
      kind: 'sql',
      operation,
      region,
      range,
      id,
      t0,
      status: attempt?.isBeforeCommit === true ? 'failed' : status,
      code,
      error: error.slice(0, ERROR_CHARS_MAX),
      ...(subject !== '' && { subject }),
      ...(attempt?.value !== undefined && { value: attempt.value }),
    }
    recorder.record(event)
    return event
  }
}
