import type { LabFault, Link, Processes, Promotion, StartedFault } from '@meridian/drill/faults/fault'
import { unlessAborted } from '@meridian/loop'
import { MeridianError, messageOf } from '@meridian/topology'
import type { Links } from '../links.ts'
import {
  chosenProcesses,
  faultNote,
  faultWords,
  hitBy,
  isLinkFault,
  linkEffect,
  otherEnds,
  processEffect,
} from './effects.ts'
import type { FaultInForce } from './effects.ts'
import type { LabProcess, ProcessFaults } from './process-faults.ts'
import type { Promoted } from './promotion.ts'

export interface FaultParts {
  readonly regions: readonly { readonly id: string }[]
  readonly links: Pick<Links, 'impair'>
  readonly processes: Pick<ProcessFaults, 'list' | 'kill' | 'stop' | 'set' | 'start'>
  /** Replaces the running database of a region with a physical standby. */
  readonly promote: (promotion: Promotion) => Promise<Promoted>
  /** Hears of every change. */
  readonly note: (text: string) => void
}

export interface LabStatus {
  readonly processes: readonly (Pick<LabProcess, 'name' | 'region' | 'kind' | 'state'> & {
    readonly zone: string | null
    readonly pid: number | null
  })[]
  readonly faults: readonly {
    readonly fault: LabFault
    readonly hit: readonly string[]
    /** Null: it stays until somebody ends it. */
    readonly endsInMs: number | null
  }[]
}

interface Entry extends FaultInForce {
  readonly targets: Set<string>
  rests: boolean
  readonly endsAtMs: number | undefined
  readonly timers: NodeJS.Timeout[]
}

/** The faults in force in one lab. The state of each process and link follows from all of them, so they may overlap. */
export class Faults implements Disposable {
  readonly #parts: FaultParts
  readonly #regions: readonly string[]
  #entries: Entry[] = []
  /** By region. They never reject. */
  readonly #promotions = new Map<string, Promise<unknown>>()
  #isClosed = false

  constructor(parts: FaultParts) {
    this.#parts = parts
    this.#regions = parts.regions.map(({ id }) => id)
  }

  /**
   * Resolves when the fault is in force.
   *
   * @param forMs undefined: it has no end of its own
   * @throws MeridianError REGION_UNKNOWN, INVALID_ARGUMENT, TOOL_MISSING, UNAVAILABLE; nothing stays hit then
   */
  async begin(fault: LabFault, forMs?: number): Promise<StartedFault> {
    // A promotion changes which process is the database.
    const promotion = this.#promotions.get(fault.region)
    if (promotion !== undefined && !isLinkFault(fault) && (fault.process ?? 'postgres') === 'postgres') await promotion
    if (this.#isClosed) throw new MeridianError('UNAVAILABLE', 'the lab has stopped')
    const targets = this.#targets(fault)
    const endsAtMs = forMs === undefined ? undefined : performance.now() + forMs
    const entry: Entry = { fault, targets: new Set(targets), rests: false, endsAtMs, timers: [] }
    const hit = hitBy(entry)
    let ending: Promise<void> | undefined
    const end = (): Promise<void> =>
      (ending ??= this.#release(entry, targets).catch((error: unknown) => {
        ending = undefined
        throw error
      }))
    if (forMs !== undefined) entry.timers.push(setTimeout(() => this.#unattended(end()), forMs))
    if (fault.kind === 'flap') entry.timers.push(setInterval(() => this.#unattended(this.#flip(entry)), fault.everyMs))
    this.#entries.push(entry)
    this.#parts.note(`${faultWords(fault)}: ${hit.join(', ')}`)
    let proof = ''
    try {
      if (fault.kind === 'stop') proof = (await this.#parts.processes.stop(targets)).join('; ')
      else await (fault.kind === 'kill' ? this.#parts.processes.kill(targets) : this.#apply(fault, targets))
    } catch (error) {
      await end().catch(() => {})
      throw error
    }
    return { hit, note: faultNote(fault), ...(proof && { proof }), end: (signal) => unlessAborted(end(), signal) }
  }

  /**
   * Resolves when the promoted standby accepts writes.
   *
   * @throws MeridianError REGION_UNKNOWN; INVALID_ARGUMENT without a database; UNAVAILABLE while it has another fault
   */
  async promote(promotion: Promotion): Promise<Promoted> {
    const { region } = promotion
    const { processes, promote, note } = this.#parts
    const names = chosenProcesses(processes.list(), { region, process: 'postgres' }).map(({ name }) => name)
    if (this.#promotions.has(region) || this.#entries.some(({ targets }) => names.some((name) => targets.has(name))))
      throw new MeridianError('UNAVAILABLE', `the database of ${region} has another fault: let that end first`)
    note(`promote: ${names.join(', ')}`)
    const promoted = promote(promotion).finally(() => this.#promotions.delete(region))
    this.#promotions.set(
      region,
      promoted.catch(() => {}),
    )
    return promoted
  }

  /** Ends the cuts, flaps and delays of these links, or of all. @returns the links that had one */
  async heal(link?: Link): Promise<string[]> {
    const others = link === undefined ? [] : otherEnds(this.#regions, link)
    const isMeant = (a: string, b: string): boolean =>
      link === undefined || (a === link.region && others.includes(b)) || (b === link.region && others.includes(a))
    const healed = this.#entries
      .filter(({ fault }) => isLinkFault(fault))
      .map(async (entry) => {
        const { fault } = entry
        const targets = [...entry.targets].filter((other) => isMeant(fault.region, other))
        await this.#release(entry, targets)
        return hitBy({ fault, targets: new Set(targets) })
      })
    return [...new Set((await Promise.all(healed)).flat())]
  }

  /** Ends the kills, stops and pauses of these processes, or of all. @returns those that did not run, when they are ready */
  async start(wanted?: Processes): Promise<string[]> {
    const { processes } = this.#parts
    const chosen = wanted === undefined ? processes.list() : chosenProcesses(processes.list(), wanted)
    const names = chosen.map(({ name }) => name)
    const released = this.#entries
      .filter(({ fault }) => ['kill', 'stop', 'pause'].includes(fault.kind))
      .map((entry) => this.#release(entry, [...entry.targets.intersection(new Set(names))]))
    await Promise.all([...released, this.#revive(names)])
    return chosen.filter(({ pid, state }) => pid === undefined || state === 'paused').map(({ name }) => name)
  }

  status(): LabStatus {
    return {
      processes: this.#parts.processes
        .list()
        .map(({ name, region, kind, zone = null, state, pid = null }) => ({ name, region, kind, zone, state, pid })),
      faults: this.#entries.map((entry) => ({
        fault: entry.fault,
        hit: hitBy(entry),
        endsInMs: entry.endsAtMs === undefined ? null : Math.max(0, Math.round(entry.endsAtMs - performance.now())),
      })),
    }
  }

  isKilled(name: string): boolean {
    return processEffect(this.#entries, name).killed
  }

  /** A new run of a process gets the faults of the last one. */
  hearStart(name: string): void {
    const effect = processEffect(this.#entries, name)
    const { processes, note } = this.#parts
    try {
      if (effect.full) processes.set(name, 'fill-disk', effect)
      if (effect.paused) processes.set(name, 'pause', effect)
    } catch (error) {
      note(messageOf(error))
    }
  }

  /** For a lab that stops: paused processes go on, so that they can stop. Nothing is started. */
  [Symbol.dispose](): void {
    this.#isClosed = true
    for (const { fault, targets, timers } of this.#entries.splice(0)) {
      for (const timer of timers) clearTimeout(timer)
      if (fault.kind === 'pause' || fault.kind === 'fill-disk') this.#unattended(this.#apply(fault, [...targets]))
    }
  }

  #targets(fault: LabFault): string[] {
    if (isLinkFault(fault)) return otherEnds(this.#regions, fault)
    const chosen = chosenProcesses(this.#parts.processes.list(), fault)
    const reached = chosen.filter(({ hasClock }) => hasClock || fault.kind !== 'jump-clock')
    if (reached.length === 0)
      throw new MeridianError('INVALID_ARGUMENT', 'only the clocks of servers, nodes and proxies can jump in a lab')
    return reached.map(({ name }) => name)
  }

  /** Takes targets out of a fault. It ends with the last one. */
  async #release(entry: Entry, targets: readonly string[]): Promise<void> {
    if (this.#isClosed) return
    const { fault } = entry
    const ended = hitBy({ fault, targets: new Set(targets.filter((each) => entry.targets.delete(each))) })
    if (ended.length > 0) this.#parts.note(`end of ${faultWords(fault)}: ${ended.join(', ')}`)
    if (entry.targets.size === 0) {
      for (const timer of entry.timers) clearTimeout(timer)
      this.#entries = this.#entries.filter((each) => each !== entry)
    }
    await this.#apply(fault, targets)
    // After many crashes on a full disk, the supervisor would wait for up to half a minute.
    if (['kill', 'stop', 'fill-disk'].includes(fault.kind)) await this.#revive(targets)
  }

  #revive(names: readonly string[]): Promise<void> {
    return this.#parts.processes.start(names, (name) => !this.#isClosed && !this.isKilled(name))
  }

  #flip(entry: Entry): Promise<void> {
    entry.rests = !entry.rests
    return this.#apply(entry.fault, [...entry.targets])
  }

  /** Brings the targets to the state that all faults of this kind ask for. */
  async #apply(fault: LabFault, targets: readonly string[]): Promise<void> {
    const { links, processes } = this.#parts
    const all = this.#entries
    if (isLinkFault(fault)) {
      const a = fault.region
      await Promise.all(targets.map((b) => links.impair(a, b, linkEffect(all, a, b), linkEffect(all, b, a))))
    } else if (fault.kind !== 'kill' && fault.kind !== 'stop') {
      for (const name of targets) processes.set(name, fault.kind, processEffect(all, name))
    }
  }

  #unattended(work: Promise<void>): void {
    work.catch((error: unknown) => this.#parts.note(messageOf(error)))
  }
}
