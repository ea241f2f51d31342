import type { Observation, Order, SubjectHandler } from '@meridian/agent'
import { unlessAborted } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import {
  inForceText,
  MeridianError,
  messageOf,
  NO_VERSION,
  parameterSubject,
  readParameterSet,
  valuesIn,
} from '@meridian/topology'
import type { PoolName } from '@meridian/topology'
import type { DatabaseAddress } from '../db/address.ts'
import { value, withDatabase } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Connections } from '../db/connections.ts'
import { isApplied, readParameterRecord } from '../stored/held-parameters.ts'
import { applyValues, restoreValues } from './apply-values.ts'
import type { ByName } from './catalog.ts'
import { checkValues } from './check-values.ts'
import type { Checked } from './check-values.ts'
import { valuesInForce } from './in-force.ts'

// Connects one PostgreSQL server to the rollouts of its parameter set: the versioned server settings of a node pool, which
// is a group of databases. The agent, the process that manages this database, receives orders that name a subject (what is
// rolled out) and a version. It calls `check` to validate the version, `reach` to apply it, and `observe` to report what
// the server has. The "held" version is the one that was applied last, as recorded in the database.

export interface ParameterHandlerOptions {
  readonly pool: PoolName
  readonly database: DatabaseAddress
  readonly connections: Connections
  readonly clock: Clock
  readonly log: Logger
}

const POLL_EVERY_MS = 2_000
/** Options for a new connection without the agent's own session settings. */
const FRESH = { plain: true, connectTimeoutMs: 5_000, statementTimeoutMs: 10_000 }
/** A query whose result changes with each reload, and with each setting of a role or database. */
const FINGERPRINT = `select concat(extract(epoch from pg_conf_load_time()),
  (select sum(hashtext(concat(setdatabase, setrole, setconfig))) from pg_db_role_setting))`
const FINDINGS_MAX = 30

/** Gives a PostgreSQL server the parameter set of its pool, during one session of the agent. */
export class ParameterHandler implements SubjectHandler {
  readonly #options: ParameterHandlerOptions
  readonly #subject: string
  #queue: Promise<unknown> = Promise.resolve()
  /** What the last check has found, for the details of reports. */
  #findings: Readonly<Record<string, string>> = {}
  readonly #hasValues = Promise.withResolvers<void>()

  constructor(options: ParameterHandlerOptions) {
    this.#options = options
    this.#subject = parameterSubject(options.pool)
  }

  /**
   * Applies the held version again if the server was promoted or restored, which needs no control plane. Then polls the
   * server, and calls `changed` whenever the effective values may have changed. Polling begins only once a parameter has
   * been set.
   */
  async run(changed: (subject: string) => void, signal: AbortSignal): Promise<void> {
    const { connections, clock, log } = this.#options
    await this.#enqueue(restoreValues).catch((error: unknown) =>
      log.warn({ reason: messageOf(error) }, 'parameters were not applied again'),
    )
    await unlessAborted(this.#hasValues.promise, signal)
    for (let seen: unknown; ; await clock.sleep(POLL_EVERY_MS, signal)) {
      const now = await connections.use((db) => value(db, FINGERPRINT)).catch(() => undefined)
      if (now !== seen) changed(this.#subject)
      seen = now
    }
  }

  async check(order: Order, signal: AbortSignal): Promise<void> {
    const values = await this.#valuesOf(order, signal)
    await this.#enqueue((db) => this.#check(db, order, values))
  }

  async reach(order: Order, signal: AbortSignal): Promise<void> {
    const { version, subject } = order
    const held = subject === this.#subject ? await this.#enqueue(readParameterRecord) : undefined
    // The version is recorded already, so it is applied again only if a promotion, a restore or a crash requires that.
    if ((held?.version ?? NO_VERSION).digest === version.digest) return held && this.#enqueue(restoreValues)
    const values = await this.#valuesOf(order, signal)
    await this.#enqueue(async (db) => {
      // An agent that was down has missed the rollout's check.
      await this.#check(db, order, values)
      await applyValues(db, version, values)
    })
    this.#options.log.info({ version: version.number, keys: [...values.keys()] }, 'parameters applied')
  }

  async observe(subject: string): Promise<Observation> {
    if (subject !== this.#subject) return { has: NO_VERSION }
    return this.#enqueue(async (db) => {
      const held = await readParameterRecord(db)
      const has = held?.version ?? NO_VERSION
      if (held === undefined || held.touched.length === 0) return { has, details: { ...this.#findings, values: '[]' } }
      this.#hasValues.resolve()
      // Opening a new session also proves that the server still accepts connections.
      const values = await withDatabase(this.#options.database, (fresh) => valuesInForce(fresh, held), FRESH)
      const unhealthy = (await isApplied(db, held)) ? undefined : 'its version is not applied to this server yet'
      return { has, unhealthy, details: { ...this.#findings, values: inForceText(values) } }
    })
  }

  async #valuesOf({ subject, versions, version, region }: Order, signal: AbortSignal): Promise<ByName<string>> {
    if (subject !== this.#subject)
      throw new MeridianError('INVALID_ARGUMENT', `this database takes only ${this.#subject}`)
    const set = await readParameterSet(versions, version, signal)
    return new Map(Object.entries(set ? valuesIn(set, region) : {}).map(([key, text]) => [key.toLowerCase(), text]))
  }

  async #check(db: Database, { version }: Order, values: ByName<string>): Promise<void> {
    const checked = await checkValues(db, values, new Map((await readParameterRecord(db))?.values))
    const lines = (of: keyof Checked): string => checked[of].slice(0, FINDINGS_MAX).join('\n').slice(0, 4_000)
    this.#findings = { checked: version.digest, problems: lines('problems'), warnings: lines('warnings') }
    if (checked.problems.length > 0) throw new MeridianError('CONFIG_INVALID', checked.problems.join('; '))
  }

  /** Runs database work in a queue, one call at a time. Only the end of the agent's session interrupts a call. */
  #enqueue<T>(work: (db: Database) => Promise<T>): Promise<T> {
    const done = this.#queue.then(() => this.#options.connections.use(work))
    this.#queue = done.catch(() => {})
    return done
  }
}
