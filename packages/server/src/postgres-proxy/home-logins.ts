import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { PRIVATE_FILE, replaceFile } from '@meridian/deploy'
import { LinkedAbort, readFileUpTo, systemClock, unlessAborted, withTimeLimit } from '@meridian/loop'
import type { SideDuty } from '@meridian/loop'
import { formatAddress } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import {
  Connections,
  connectUntil,
  findSecret,
  livingRoles,
  LOGINS_AGE_MS,
  loginsOf,
  mergeRoles,
  nextRecord,
  readAddressRules,
  readRoleDigest,
  readRoleState,
  secretsOf,
} from '@meridian/postgres/roles'
import type { AddressRule, HomeLogin, RoleSecret, RoleState, WantedRoles } from '@meridian/postgres/roles'
import { codeOf, getOrInsert } from '@meridian/topology'
import { z } from 'zod'

const POLL_EVERY_MS = 1000
/** Logins of unknown roles cannot make it ask more often, ms. */
const PAUSE_MS_MIN = 20
/** How long a login waits for a silent home, ms. Then it goes by what is known, because logins must survive the home. */
const WAIT_MS_MAX = 2000
const RULES_EVERY_MS = 5000
const FILE_BYTES_MAX = 64 * 1024 * 1024
const CONNECTING = { applicationName: 'meridian logins', connectTimeoutMs: 5000, statementTimeoutMs: 5000 }

const saved = z.object({
  wanted: z.record(z.string(), z.record(z.string(), z.tuple([z.string().nullable(), z.number()]))),
  secrets: z.array(z.object({ id: z.string(), secret: z.string() })),
  rules: z
    .array(
      z.object({
        needsTls: z.boolean().nullable(),
        address: z.string(),
        prefix: z.number().nullable(),
        roles: z.array(z.string()).nullable(),
        admits: z.boolean(),
      }),
    )
    .optional(),
})

interface Source {
  readonly connections: Connections
  digest?: string
  state?: RoleState | undefined
}

/**
 * Tells a proxy which roles may log in, from where, and with which secrets. It polls the home. While that is down, it polls the
 * database of its own region, or else the others. It merges what they say and saves it, so neither a restart nor a database that returns with
 * old roles brings back a former password. It forgets only what no database has any more, as after a restore of all.
 */
export class HomeLogins {
  readonly #file: string
  readonly #databases: () => readonly DatabaseAddress[]
  readonly #home: () => DatabaseAddress | undefined
  readonly #sources = new Map<string, Source>()
  readonly #asked = Promise.withResolvers<void>()
  readonly #askedForRules = Promise.withResolvers<void>()
  #known: { wanted: WantedRoles; secrets: RoleSecret[]; rules?: AddressRule[] | undefined } = {
    wanted: {},
    secrets: [],
  }
  /** When the poll began that the home has answered last. Undefined if it has not answered the last one. */
  #confirmedAtMs: number | undefined
  #polled = Promise.withResolvers<void>()
  /** Its abort ends the pause before the next poll. */
  #pause: LinkedAbort | undefined
  /** The value of `#known` that the file has. */
  #saved: object | undefined
  #rulesFailure: unknown
  #logins = new Map<string, HomeLogin>()

  /** @param databases with the agent's role; the first is that of the proxy's region */
  constructor(
    dataDir: string,
    databases: () => readonly DatabaseAddress[],
    home = (): DatabaseAddress | undefined => undefined,
  ) {
    this.#file = join(dataDir, 'logins.json')
    this.#databases = databases
    this.#home = home
  }

  get addressRules(): readonly AddressRule[] | undefined {
    return this.#known.rules
  }

  /** Waits until the home has confirmed the logins recently enough, or for an unknown role, after this call. */
  async catchUp(isUnknown: boolean, signal: AbortSignal): Promise<void> {
    const sinceMs = systemClock.nowMs() - (isUnknown ? 0 : LOGINS_AGE_MS)
    const isBehind = (): boolean => (this.#confirmedAtMs ?? sinceMs) < sinceMs
    const wait = async (limited: AbortSignal): Promise<void> => {
      while (isBehind()) {
        this.#pause?.abort(undefined)
        await unlessAborted(this.#polled.promise, limited)
      }
    }
    if (isBehind()) await withTimeLimit(systemClock, WAIT_MS_MAX, wait, signal).catch(() => signal.throwIfAborted())
  }

  /** Waits until the databases have been asked once. @returns a function that looks up a role */
  async ready(signal: AbortSignal): Promise<(name: string) => HomeLogin | undefined> {
    await unlessAborted(Promise.all([this.#asked.promise, this.#askedForRules.promise]), signal)
    return (name) => this.#logins.get(name)
  }

  readonly run: SideDuty = async (signal, report) => {
    this.#known = await readFileUpTo(this.#file, FILE_BYTES_MAX)
      .then((bytes) => saved.parse(JSON.parse(String(bytes))))
      .catch(() => this.#known)
    this.#saved = this.#known
    this.#logins = loginsOf(this.#known.wanted, this.#known.secrets)
    // The rules have their own loop, or a silent database of this region would delay the polls of the home.
    await Promise.all([this.#followLogins(signal, report), this.#followRules(signal)])
  }

  async #followRules(signal: AbortSignal): Promise<never> {
    for (;;) {
      this.#rulesFailure = await this.#readRules(signal).catch((error: unknown) => error)
      this.#askedForRules.resolve()
      await systemClock.sleep(RULES_EVERY_MS, signal)
    }
  }

  async #followLogins(signal: AbortSignal, report: Parameters<SideDuty>[1]): Promise<never> {
    for (;;) {
      const startMs = systemClock.nowMs()
      using pause = new LinkedAbort(signal)
      this.#pause = pause
      try {
        await this.#poll(signal).finally(() => {
          this.#polled.resolve()
          this.#polled = Promise.withResolvers()
        })
        const known = this.#known
        if (known !== this.#saved) await replaceFile(this.#file, JSON.stringify(known), PRIVATE_FILE)
        this.#saved = known
        if (this.#rulesFailure === undefined) report.worked()
        else report.failed(this.#rulesFailure)
      } catch (error) {
        signal.throwIfAborted()
        report.failed(error)
      }
      this.#asked.resolve()
      await systemClock.sleep(PAUSE_MS_MIN, signal)
      const pauseMs = Math.max(0, startMs + POLL_EVERY_MS - systemClock.nowMs())
      await systemClock.sleep(pauseMs, pause.signal).catch(() => signal.throwIfAborted())
    }
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const [own, ...others] = this.#databases()
    const [home, startMs] = [this.#home(), systemClock.nowMs()]
    this.#confirmedAtMs =
      home &&
      (await this.#ask(home, signal).then(
        () => startMs,
        () => undefined,
      ))
    if (own === undefined || this.#confirmedAtMs !== undefined) return
    await this.#ask(own, signal).catch(async (error: unknown) => {
      const answers = await Promise.allSettled(others.map((address) => this.#ask(address, signal)))
      if (answers.every(({ status }) => status === 'rejected')) throw error
    })
  }

  /** While the region's database is down, its last rules stay. Only an error in them is a failure. */
  async #readRules(signal: AbortSignal): Promise<undefined> {
    const [own] = this.#databases()
    if (own === undefined) return
    const rules = await this.#sourceAt(own, signal)
      .connections.use(readAddressRules)
      .catch((error: unknown) => {
        if (codeOf(error) === 'P0001') throw error
        return this.#known.rules
      })
    if (!isDeepStrictEqual(rules, this.#known.rules)) this.#known = { ...this.#known, rules }
  }

  #sourceAt(address: DatabaseAddress, signal: AbortSignal): Source {
    return getOrInsert(this.#sources, formatAddress(address), () => ({
      connections: new Connections(() => connectUntil(address, CONNECTING, signal)),
    }))
  }

  async #ask(address: DatabaseAddress, signal: AbortSignal): Promise<void> {
    const source = this.#sourceAt(address, signal)
    const last = source.state
    const read = async (db: Database): Promise<RoleState> => {
      const digest = await readRoleDigest(db, last)
      if (last !== undefined && digest === source.digest) return last
      source.digest = digest
      return readRoleState(db)
    }
    source.state = undefined
    source.state = await source.connections.use(read)
    if (source.state !== last) this.#learn(source.state)
  }

  #learn(state: RoleState): void {
    const wanted = mergeRoles([changesAfter(this.#known.wanted, state.record.completeAtMs ?? 0), state.record.wanted])
    // A change at the home counts at once, even if the agent is down. It is saved only when the agent has given it a version.
    const ahead = nextRecord(state, [wanted])
    const all = [...secretsOf(state, ahead), ...this.#known.secrets]
    const secrets = [...livingRoles(wanted)].flatMap(([id, { password }]) => {
      const secret = password && findSecret(all, id, password)
      return secret ? [{ id, secret }] : []
    })
    this.#logins = loginsOf(ahead.wanted, all)
    this.#known = { ...this.#known, wanted, secrets }
  }
}

function changesAfter(wanted: WantedRoles, timeMs: number): WantedRoles {
  const roles = Object.entries(wanted).flatMap(([id, role]) => {
    const later = Object.entries(role).filter(([, [, version]]) => version > timeMs)
    return later.length === 0 ? [] : [[id, Object.fromEntries(later)] as const]
  })
  return Object.fromEntries(roles)
}
