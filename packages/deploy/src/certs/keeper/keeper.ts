import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { systemClock, unlessAborted, withTimeLimit } from '@meridian/loop'
import { isMeridianError, messageOf } from '@meridian/topology'
import type { Topology } from '../../topology.ts'
import { AUTHORITY_LIFE_MS } from '../authorities.ts'
import { readFacts, timeText } from '../certificate-facts.ts'
import { machineCredential } from '../issuer.ts'
import type { Credential } from '../issuer.ts'
import { unenrollDeparted } from './departures.ts'
import { findMachine, lifeMsOf, placeOf, portOf, signs } from './entitlements.ts'
import { openPort } from './exchange.ts'
import type { Port } from './exchange.ts'
import { answerJoiner } from './join-port.ts'
import type { Welcoming } from './join-port.ts'
import { leaveNote } from './keeper-note.ts'
import { followFirstMachine } from './others.ts'
import type { Keeping } from './others.ts'
import { admitKeeper } from './renewal-port.ts'
import { renewDue, textOf } from './renewal.ts'
import { PROBLEM_CHARS_MAX, Reports, rootsDigest } from './reports.ts'
import type { Report } from './reports.ts'
import { reloadInTurn, RevocationLead } from './revocation.ts'
import { certsOf, machineKey, memberNamed, nameOf, readRoots, readRoster } from './roster.ts'
import type { MachineId } from './roster.ts'
import { JOIN_PORT_NAME, pinnedRoot, pruneTokens } from './tokens.ts'

/** Between two looks at the tokens, and at the time of the topology's file. */
const LOOK_MS = 1000
/** Between two rounds: a twentieth of a certificate's life, at most this. */
const ROUND_MS_MAX = 20_000
/** So many rounds may be missed, by a restart for example, before that is a problem. */
const ROUNDS_MISSED = 15
/** During a revocation, in looks: how long a step takes to reach all processes, and how long a running keeper may be silent. */
const REVOCATION_LOOKS = { settle: 10, silence: 30 }

export interface KeeperOptions {
  readonly state: string
  readonly machine: MachineId
  readonly topology: () => Promise<Topology>
  /** Joiners get its text, and a change of it begins a round. Default: `cluster/topology.yaml` in `state`. */
  readonly topologyFile?: string | undefined
  /** Gets what fails, once, and who has joined. */
  readonly tell: (text: string) => void
  /** For tests: the time between two looks, and between two rounds. */
  readonly everyMs?: number
}

/**
 * Renews the certificates of a machine until it is disposed. With a server, it also signs for machines without one. On the first
 * machine, it keeps the join port open while a token exists. Nothing ends it: what fails is told, and tried again.
 */
export async function keepCertificates(options: KeeperOptions): Promise<AsyncDisposable> {
  const keeper = new Keeper(options)
  await keeper.start()
  return keeper
}

type PortName = 'join' | 'renewal'

class Keeper implements AsyncDisposable {
  readonly #options: KeeperOptions & Welcoming
  readonly #dir: string
  readonly #name: string
  readonly #ended = new AbortController()
  readonly #reports = new Reports()
  /** `id` has all for whose change the port is opened again. */
  readonly #ports = new Map<PortName, { readonly id: string; readonly port: AsyncDisposable }>()
  #loops: Promise<unknown> = Promise.resolve()
  /** The last that could be read. A damaged file stops no renewal. */
  #topology: Topology | undefined
  #portFailures: readonly unknown[] = []
  #report: Report | undefined
  #following: Promise<void> | undefined
  #followFailures: readonly unknown[] = []
  #followedMs = performance.now()
  #told = ''
  readonly #lead: RevocationLead

  constructor(options: KeeperOptions) {
    this.#options = {
      ...options,
      topologyFile: options.topologyFile ?? join(options.state, 'cluster', 'topology.yaml'),
    }
    this.#dir = certsOf(options.state)
    this.#name = nameOf(options.machine)
    this.#lead = new RevocationLead(REVOCATION_LOOKS.settle * this.#lookMs)
  }

  async start(): Promise<void> {
    const { topology, topologyFile, everyMs } = this.#options
    this.#topology = await topology().catch(() => undefined)
    await this.#tendPorts()
    let last = { atMs: -Infinity, changedMs: NaN, isRevoking: false }
    const roundIfDue = async (): Promise<void> => {
      const { mtimeMs: changedMs = 0 } = (await stat(topologyFile).catch(() => undefined)) ?? {}
      // A damaged roster is told by the next round.
      const isRevoking = (await readRoster(this.#dir).catch(() => undefined))?.revocation !== undefined
      // During a revocation each look begins a round, and so does the first after its end.
      const isUrgent = isRevoking || last.isRevoking || changedMs !== last.changedMs
      if (!isUrgent && performance.now() - last.atMs < (everyMs ?? this.#roundMs)) return
      last = { atMs: performance.now(), changedMs, isRevoking }
      await this.#round().catch((error: unknown) => this.#tell([messageOf(error)]))
    }
    // A round may wait for other machines, and the ports must not.
    this.#loops = Promise.all([this.#repeat(roundIfDue), this.#repeat(() => this.#tendPorts())])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort()
    await this.#loops
    await this.#following
    for (const { port } of this.#ports.values()) await port[Symbol.asyncDispose]()
    this.#ports.clear()
  }

  get #lookMs(): number {
    return this.#options.everyMs ?? LOOK_MS
  }

  get #roundMs(): number {
    return this.#topology === undefined ? LOOK_MS : Math.min(ROUND_MS_MAX, Math.round(lifeMsOf(this.#topology) / 20))
  }

  async #repeat(work: () => Promise<void>): Promise<void> {
    const { signal } = this.#ended
    while (!signal.aborted) {
      await work()
      await systemClock.sleep(this.#lookMs, signal).catch(() => {})
    }
  }

  async #round(): Promise<void> {
    const failures: unknown[] = [...this.#portFailures]
    const topology = await this.#options.topology().catch((error: unknown) => {
      if (this.#topology === undefined) throw error
      failures.push(error)
      return this.#topology
    })
    this.#topology = topology
    const [dir, name, patienceMs] = [this.#dir, this.#name, ROUNDS_MISSED * this.#roundMs]
    const keeping: Keeping = { state: this.#options.state, dir, name, topology, signal: this.#ended.signal }
    await unenrollDeparted(keeping.state, topology).then(
      (names) =>
        names.forEach((each) => this.#options.tell(`${each} has left the topology, and is no longer enrolled`)),
      (error: unknown) => failures.push(error),
    )
    // New roots should count in this round, but a first machine that hangs must not let certificates expire.
    const following = (this.#following ??= this.#follow(keeping, patienceMs))
    await withTimeLimit(systemClock, LOOK_MS, (late) => unlessAborted(following, late)).catch(() => {})
    failures.push(...this.#followFailures)
    const roots = await readRoots(dir)
    const round = await renewDue(keeping)
    await reloadInTurn(keeping, this.#ended.signal).catch((error: unknown) => failures.push(error))
    if (this.#ended.signal.aborted) return
    const own = textOf([...round.failures, ...failures])
    this.#report = {
      roots: round.hasRoots ? rootsDigest(roots) : '',
      problem: own.slice(0, PROBLEM_CHARS_MAX),
    }
    const problems = [...(own === '' ? [] : [own]), ...(await this.#ofCluster(topology, this.#report, patienceMs))]
    this.#tell(problems)
    for (const folder of round.serverFolders) await leaveNote(folder, { untilMs: Date.now() + patienceMs, problems })
  }

  /** Never rejects. */
  async #follow(keeping: Keeping, patienceMs: number): Promise<void> {
    try {
      await followFirstMachine(keeping, this.#report)
      this.#followedMs = performance.now()
      this.#followFailures = []
    } catch (error) {
      if (!isMeridianError(error) || error.code !== 'UNAVAILABLE') this.#followFailures = [error]
      else if (performance.now() - this.#followedMs > patienceMs)
        this.#followFailures = [`no CA is renewed and no machine can join without the first machine: ${error.message}`]
    }
    this.#following = undefined
  }

  /** What only the first machine knows. */
  async #ofCluster(topology: Topology, own: Report, patienceMs: number): Promise<string[]> {
    const roster = await readRoster(this.#dir)
    if (roster?.first !== this.#name) {
      this.#reports.clear()
      return []
    }
    this.#reports.add(this.#name, own)
    await this.#reports.store(this.#dir)
    const others = roster.machines.flatMap(({ name }) =>
      name !== this.#name && findMachine(topology, name) ? name : [],
    )
    const { untilMs } = readFacts((await readRoots(this.#dir)).current, this.#dir)
    const rootEnds = `the root expires at ${timeText(untilMs)}: replace it, beginning with: meridian certs root add`
    const isHeard = (name: string): boolean => this.#reports.hasCalled(name, REVOCATION_LOOKS.silence * this.#lookMs)
    const revocation = await this.#lead.advance(this.#dir, isHeard)
    return [
      ...(revocation === undefined ? [] : [revocation]),
      ...this.#reports.problems(others, patienceMs),
      ...(untilMs - Date.now() < AUTHORITY_LIFE_MS ? [rootEnds] : []),
    ]
  }

  #tell(problems: readonly string[]): void {
    const text = problems.join('; ')
    if (text === this.#told || this.#ended.signal.aborted) return
    this.#options.tell(text === '' ? 'certificates renew again' : `certificates: ${text}`)
    this.#told = text
  }

  /** Never rejects. */
  async #tendPorts(): Promise<void> {
    const tended = await Promise.allSettled([this.#tend('renewal'), this.#tend('join')])
    this.#portFailures = tended.flatMap((each): unknown[] => (each.status === 'rejected' ? [each.reason] : []))
  }

  async #tend(which: PortName): Promise<void> {
    let wanted: { readonly host: string; readonly port: number; readonly root?: Credential } | undefined
    const open = this.#ports.get(which)
    try {
      wanted = await this.#wanted(which)
    } finally {
      if (open !== undefined && open.id !== JSON.stringify(wanted)) {
        this.#ports.delete(which)
        await open.port[Symbol.asyncDispose]()
      }
    }
    if (wanted === undefined || this.#ports.has(which)) return
    const { host, port, root } = wanted
    const credential = await machineCredential(await machineKey(this.#dir), root ? JOIN_PORT_NAME : 'keeper', root)
    const signer = {
      dir: this.#dir,
      name: this.#name,
      topology: () => this.#newest(),
      topologyFile: this.#options.topologyFile,
      reports: this.#reports,
    }
    const admit: Port['admit'] =
      which === 'join'
        ? (key) => Promise.resolve((request) => answerJoiner(this.#options, key, request))
        : (key) => admitKeeper(signer, key)
    this.#ports.set(which, { id: JSON.stringify(wanted), port: await openPort({ host, port, credential, admit }) })
  }

  #newest(): Promise<Topology> {
    return this.#options.topology().catch((error: unknown) => this.#topology ?? Promise.reject(error))
  }

  /** Undefined if the port is to be closed. */
  async #wanted(which: PortName) {
    const [roster, topology] = [await readRoster(this.#dir), this.#topology]
    const member = roster && memberNamed(roster, this.#name)
    if (member === undefined || topology === undefined) return undefined
    const place = placeOf(topology, this.#name)
    const where = { host: place.machine.listen, port: portOf(topology, place, which) }
    const isFirst = roster?.first === this.#name
    if (which === 'renewal') return isFirst || signs(member, place) ? where : undefined
    if (!isFirst || (await pruneTokens(this.#dir, Date.now())) === 0) return undefined
    return { ...where, root: await pinnedRoot(this.#dir) }
  }
}
