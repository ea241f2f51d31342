import { hash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import type { Clock, Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { askPeer } from '../assumptions/ask-peer.ts'
import type { DatabaseAddress } from '../db/address.ts'
import type { Database } from '../db/connection.ts'
import type { Watch } from '../pulse/watch.ts'
import { changeRoles, storeSecrets } from '../roles/changes.ts'
import { roleDifferences } from '../roles/differences.ts'
import type { RoleDifference } from '../roles/differences.ts'
import { livingRoles, nextRecord } from '../roles/record.ts'
import type { RoleRecord, WantedRoles } from '../roles/record.ts'
import { findSecret } from '../roles/secrets.ts'
import type { RoleSecret } from '../roles/secrets.ts'
import { readRoleDigest, readRoleState, secretsOf, withSalts } from '../roles/state.ts'
import type { RoleState } from '../roles/state.ts'
import type { Peer } from '../stored/peers.ts'
import type { DatabaseState } from '../stored/state.ts'
import { atHome } from '../streams/home/home-copy.ts'
import type { Session } from '../streams/session.ts'

const POLL_EVERY_MS = 1_000
/** How often the roles are compared although no digest has changed, and how soon a new finding is checked again. */
const COMPARE_EVERY_MS = { calm: 30_000, unconfirmed: 3_000 }
const ANSWER_MS_MAX = 5_000
/** How long the status names a change that the agent has undone, unless the home changes that property meanwhile. */
const UNDONE_SHOWN_MS = 3_600_000

interface RoleKeeperOptions {
  readonly session: Pick<Session, 'forSteps' | 'state'>
  readonly address: DatabaseAddress
  readonly pool: string
  readonly peers: ReadonlyMap<NodeId, Pick<Peer, 'address' | 'state'>>
  readonly clock: Clock
  readonly log: Logger
}

interface PeerRoles {
  readonly version: string
  readonly isHome: boolean
  readonly wanted: WantedRoles
  readonly secrets: readonly RoleSecret[]
}

/** A change that somebody has made on the agent's server instead of at the home. */
interface Undone {
  readonly note: string
  readonly untilMs: number
  readonly isCurrent: (wanted: WantedRoles) => boolean
}

const leadsHome = (state: DatabaseState): boolean =>
  atHome(state, state.copies)?.state === 'leading' || atHome(state, state.unclaimed) !== undefined

/**
 * Keeps the roles of the agent's server equal to those of the home, the database that owns the first range. Otherwise a
 * role that was locked there could still write a tenant that has moved here. `roles/record.ts` has the protocol.
 *
 * The polls of the other databases show when their records change.
 */
export class RoleKeeper {
  /** The differences that two comparisons in a row have left, each with its remedy. */
  notes: readonly string[] = []
  readonly #options: RoleKeeperOptions
  readonly #peers = new Map<NodeId, PeerRoles>()
  #found: readonly string[] = []
  #undone: readonly Undone[] = []
  #state: RoleState | undefined
  #digest = ''
  #dueMs = 0
  #completeAtMs: number | undefined

  constructor(options: RoleKeeperOptions) {
    this.#options = options
  }

  readonly watch: Watch = {
    name: 'the roles',
    inputs: ['roles', 'passwords'],
    memory: () => {
      const { peers, clock } = this.#options
      const records = peers.values().map(({ state }) => typeof state === 'object' && state.roles)
      return [clock.nowMs() >= this.#dueMs, this.#isHome(), ...records].join()
    },
    pauseMs: () => POLL_EVERY_MS,
    poll: async (signal) => {
      await this.poll(signal)
      return this.#found.length > 0 ? 'unfinished' : 'settled'
    },
  }

  async poll(signal: AbortSignal): Promise<void> {
    const { session, clock } = this.#options
    let found: string[]
    try {
      const unread = await this.#readPeers(signal)
      const own = await session.forSteps.use((db) => readRoleDigest(db, this.#state))
      const digest = [
        own,
        this.#isHome(),
        this.#hasAllRecords(),
        unread,
        ...this.#peers.values().map(({ version }) => version),
      ].join()
      if (digest === this.#digest && clock.nowMs() < this.#dueMs) return
      found = [...unread, ...this.#notesOf(await this.#compare(signal)), ...this.#undone.map(({ note }) => note)]
      this.#digest = digest
    } catch (error) {
      signal.throwIfAborted()
      this.#state = undefined
      this.#completeAtMs = undefined
      this.#digest = ''
      found = [`the roles cannot be compared: ${messageOf(error)}`]
    }
    // Once there is a confirmed finding, another one replaces it at once, so that the status is never fine in between.
    this.notes = this.notes.length > 0 ? found : found.filter((each) => this.#found.includes(each))
    this.#found = found
    this.#dueMs = clock.nowMs() + COMPARE_EVERY_MS[found.length > this.notes.length ? 'unconfirmed' : 'calm']
  }

  /** Undefined while no database is known to be the home. The last home then goes on. */
  #isHome(): boolean | undefined {
    const { session, peers } = this.#options
    if (leadsHome(session.state)) return true
    return peers.values().some(({ state }) => typeof state === 'object' && leadsHome(state)) ? false : undefined
  }

  #hasAllRecords(): boolean {
    return this.#options.peers
      .entries()
      .every(
        ([node, { state }]) =>
          typeof state === 'object' && (!state.roles || state.roles === this.#peers.get(node)?.version),
      )
  }

  /** Reads the records that have changed. @returns a note for each that could not be read */
  async #readPeers(signal: AbortSignal): Promise<string[]> {
    const notes: string[] = []
    for (const [node, { state, address }] of this.#options.peers) {
      const version = typeof state === 'object' ? state.roles : undefined
      if (!version || version === this.#peers.get(node)?.version) continue
      try {
        const read = await askPeer(address, readRoleState, ANSWER_MS_MAX, signal)
        const { isHome, wanted } = read.record
        this.#peers.set(node, { version, isHome, wanted, secrets: secretsOf(read, read.record) })
      } catch (error) {
        signal.throwIfAborted()
        notes.push(`the roles of ${node} cannot be read: ${messageOf(error)}`)
      }
    }
    return notes
  }

  async #compare(signal: AbortSignal): Promise<RoleDifference[]> {
    const { session, address, log } = this.#options
    const peers = [...this.#peers.values()]
    const others = peers.map(({ wanted }) => wanted)
    const isComplete = this.#hasAllRecords()
    const state = await withSalts(await session.forSteps.use(readRoleState), address, others)
    const next = nextRecord(state, others, {
      isHome: this.#isHome() ?? state.record.isHome,
      isWatched: this.#state !== undefined,
    })
    if (isComplete) this.#completeAtMs ??= state.nowMs
    const record = { ...next, completeAtMs: this.#completeAtMs ?? state.record.completeAtMs ?? 0 }
    const ofHome = record.isHome ? [] : peers.filter(({ isHome }) => isHome)
    const secrets = [...ofHome, { secrets: secretsOf(state, record) }, ...peers].flatMap((each) => each.secrets)
    const differences = roleDifferences(state, record, secrets)
    // This comes before the record is stored, after which the change no longer looks new.
    this.#noteUndone(state.hasFunctions ? differences : [], record.wanted)
    // A new secret with the old salt changes no fingerprint. The other agents read it because the row is new.
    const hasNewSecret = record.isHome && !isDeepStrictEqual(state.visible, (this.#state ?? state).visible)
    if (hasNewSecret || !isDeepStrictEqual(record, state.record)) {
      const sql =
        'insert into meridian.role_record (document) values ($1) on conflict (single) do update set document = excluded.document'
      await session.forSteps.use((db) => db.query(sql, [JSON.stringify(record)]))
    }
    this.#state = state
    // A new session has the logging settings that an administrator may have corrected since.
    const inNewSession = <T>(work: (db: Database) => Promise<T>): Promise<T> =>
      askPeer(address, work, ANSWER_MS_MAX, signal)
    const mayChange = state.hasFunctions && differences.some(({ change }) => change !== undefined)
    const remaining = mayChange ? await inNewSession((db) => changeRoles(db, 'agent', differences)) : differences
    const made = differences.filter(({ change }) => !remaining.some((each) => each.change === change))
    for (const { role, change } of made)
      log.info({ name: role, property: change?.property }, 'a role has followed the home')
    // After a change, the next poll compares again, and then knows which secrets the catalog lacks.
    if (made.length > 0) return remaining
    const needed = neededSecrets(state, record, secrets)
    const lacks = (all: readonly RoleSecret[]) => (one: RoleSecret) => !all.some((each) => isDeepStrictEqual(each, one))
    if (needed.some(lacks(state.stored))) await inNewSession((db) => storeSecrets(db, needed))
    for (const { secret } of state.stored.filter(lacks(needed))) {
      // A command stores a new secret before the home's agent asks for it, so a young row stays.
      const sql = `delete from meridian.role_secret where sha256(convert_to(secret, 'UTF8')) = $1 and stored_at < now() - interval '1 hour'`
      await session.forSteps.use((db) => db.query(sql, [hash('sha256', secret, 'buffer')]))
    }
    return remaining
  }

  /** Reports the changes of this server that the agent is about to undo, such as a password that the home does not have. */
  #noteUndone(differences: readonly RoleDifference[], wanted: WantedRoles): void {
    const { clock, log } = this.#options
    const found = differences.flatMap(({ role, change, undoes }): Undone[] => {
      if (undoes === undefined || change === undefined) return []
      const versionIn = (roles: WantedRoles): number | undefined => roles[undoes.id]?.[undoes.property]?.[1]
      const what = change.property === 'create' ? 'dropped' : `changed (${change.property})`
      log.warn(
        { name: role, property: change.property },
        'a role was changed here instead of at the home, and the agent undoes that',
      )
      const note = `the role ${role} was ${what} here instead of at the home, and the agent undoes that. Make the change at the home`
      const isCurrent = (roles: WantedRoles): boolean =>
        versionIn(roles) === versionIn(wanted) && livingRoles(roles).has(undoes.id)
      return [{ note, untilMs: clock.nowMs() + UNDONE_SHOWN_MS, isCurrent }]
    })
    const earlier = this.#undone.filter(
      ({ note, untilMs, isCurrent }) =>
        clock.nowMs() < untilMs && isCurrent(wanted) && !found.some((each) => each.note === note),
    )
    this.#undone = [...earlier, ...found]
  }

  #notesOf(differences: readonly RoleDifference[]): string[] {
    const remedy = `. Run \`meridian postgres roles ${this.#options.pool} --admin URL\``
    return [...Map.groupBy(differences, ({ role }) => role)].map(([role, own]) => {
      const shown = own[0]?.change?.property === 'create' ? own.slice(0, 1) : own
      return `the role ${role} ${shown.map(({ text }) => text).join('; it ')}${own.some(({ change }) => change) ? remedy : ''}`
    })
  }
}

/** The current secrets that this region's proxies cannot read from the catalog. */
function neededSecrets(state: RoleState, record: RoleRecord, secrets: readonly RoleSecret[]): RoleSecret[] {
  const visible = secretsOf({ ...state, stored: [] }, record)
  return [...livingRoles(record.wanted)].flatMap(([id, { password }]) => {
    const secret = password && !findSecret(visible, id, password) && findSecret(secrets, id, password)
    return secret ? [{ id, secret }] : []
  })
}
