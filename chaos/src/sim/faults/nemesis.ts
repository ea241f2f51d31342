import { GLOBAL_TIER } from '@meridian/history'
import type { FaultOnEvent } from '@meridian/history'
import { changeSettings, decodeSettings, encodeSettings, RELEASE, SETTINGS_KEY } from '@meridian/topology'
import type { SimRecorder } from '../record/sim-recorder.ts'
import { NEXT_RELEASE } from '../cluster/next-release.ts'
import type { Processes } from '../cluster/start.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import { FAULT_NAMES } from './fault-step.ts'
import type { FaultKind, FaultStep, RecordedFault } from './fault-step.ts'
import { forgeTokens } from './forger.ts'

type Undo = () => void
type RecordedStep = FaultStep & { readonly kind: RecordedFault }

/**
 * After a fault, an election must first finish. This takes the longest lease of the elections, plus the interval
 * between two checks.
 */
const SETTLE_MS = 8000
const SETTLING: ReadonlySet<RecordedFault> = new Set([
  'kill',
  'storm',
  'pause',
  'cut',
  'cut-one-way',
  'isolate',
  'reject',
  'store-down',
  'lossy-link',
  'slow-link',
  'upgrade',
  'node-lost',
  'disk-full',
])

/** Carries out a schedule, and records when each fault took effect and when it ended. */
export class Nemesis {
  /** Number of faults per kind that took effect. */
  readonly counts = new Map<FaultKind, number>()
  readonly #sim: SimCluster
  readonly #processes: Processes
  readonly #recorder: SimRecorder
  readonly #open = new Set<Undo>()
  #ids = 0

  constructor(sim: SimCluster, processes: Processes, recorder: SimRecorder) {
    this.#sim = sim
    this.#processes = processes
    this.#recorder = recorder
  }

  /** Times of the steps count from now. */
  begin(steps: readonly FaultStep[]): void {
    const { scheduler } = this.#sim
    for (const step of steps) {
      scheduler.after(step.atMs, `fault ${step.kind}`, () => {
        const { kind, target } = step
        const undo = kind === 'forge' ? forgeTokens(this.#sim, target) : this.#strike({ ...step, kind })
        if (undo === undefined) return
        this.counts.set(step.kind, (this.counts.get(step.kind) ?? 0) + 1)
        const once = (): void => {
          if (!this.#open.delete(once)) return
          undo()
        }
        this.#open.add(once)
        scheduler.after(step.forMs, `end of ${step.kind}`, once)
      })
    }
  }

  /** Ends all faults that are still active. */
  healAll(): void {
    for (const undo of this.#open) undo()
  }

  /** Undefined: the target did not exist. */
  #strike(step: RecordedStep): Undo | undefined {
    const { kind, target, amount } = step
    switch (kind) {
      case 'kill':
        return this.#kill(kind, [target], amount)
      case 'storm': {
        const nodes = this.#sim.plans.find(({ region }) => region === target)?.nodes ?? []
        return this.#kill(kind, nodes, amount)
      }
      case 'region-down':
        return this.#regionDown(step)
      case 'region-replaced':
        return this.#regionDown(step, (names) => {
          this.#sim.store(target).empty()
          for (const name of names) this.#replaceMachine(name)
        })
      case 'store-lost':
        this.#sim.store(target).empty()
        return this.#told(kind, `store:${target}`, {})
      case 'disk-back':
        return undefined
      case 'pause':
        return this.#pause(step)
      case 'cut-one-way':
      case 'cut':
      case 'isolate':
        return this.#cut(step)
      case 'reject': {
        const { servers = [] } = this.#sim.plans.find(({ nodes }) => nodes.includes(target)) ?? {}
        const heals = servers.map((server) => this.#sim.links.reject(server, target))
        return this.#told(kind, this.#nameOf(target), {}, () => heals.forEach((heal) => heal()))
      }
      case 'slow-link':
      case 'lossy-link':
        return this.#trouble(step)
      case 'clock-jump':
      case 'clock-rate':
      case 'clock-freeze':
        return this.#clock(step)
      case 'store-down':
        return this.#storeDown(step)
      case 'compaction': {
        const { cluster } = this.#sim.store(target)
        cluster.compact(cluster.revision)
        return this.#told(kind, `store:${target}`, {})
      }
      case 'setting':
        return this.#setting(step)
      case 'upgrade': {
        const { servers = [], nodes = [] } = this.#sim.plans.find(({ region }) => region === target) ?? {}
        this.#processes.releases.set(target, amount === 0 ? RELEASE : NEXT_RELEASE)
        return this.#end(kind, [...servers, ...nodes], (name) => this.#processes.stop(name))
      }
      case 'node-joins':
        this.#processes.start(target)
        return this.#told(kind, this.#nameOf(target), {})
      case 'node-lost':
        this.#processes.kill(target)
        return this.#told(kind, this.#nameOf(target), {}, () => {
          if (amount === 0) return
          this.#replaceMachine(target)
          this.#processes.start(target)
        })
      case 'disk-full':
        this.#processes.fullDisks.add(target)
        return this.#told(kind, this.#nameOf(target), {}, () => this.#processes.fullDisks.delete(target))
      case 'disk-slow':
        this.#processes.diskDelayMs.set(target, amount)
        return this.#told(kind, this.#nameOf(target), { ms: amount }, () => this.#processes.diskDelayMs.delete(target))
    }
  }

  #kill(kind: RecordedFault, names: readonly string[], share: number): Undo | undefined {
    return this.#end(kind, names, (name) => this.#processes.kill(name, share))
  }

  #end(kind: RecordedFault, names: readonly string[], end: (name: string) => void): Undo | undefined {
    const struck = names.filter((name) => this.#sim.process(name).life !== undefined)
    if (struck.length === 0) return undefined
    const undos = struck.map((name) => {
      end(name)
      return this.#told(kind, this.#nameOf(name), {}, () => {
        if (this.#sim.process(name).life === undefined) this.#processes.start(name)
      })
    })
    return () => {
      for (const undo of undos) undo()
    }
  }

  /**
   * Recorded as one fault of the region, not as kills of its processes, because the region is unavailable for the whole
   * time.
   */
  #regionDown({ kind, target, amount }: RecordedStep, replace?: (names: readonly string[]) => void): Undo | undefined {
    const plan = this.#sim.plans.find(({ region }) => region === target)
    if (plan === undefined) return undefined
    const members = [...this.#sim.stores.values()].flatMap((store) =>
      store.members.flatMap((member) => (member.region === target && store.isUp(member) ? [{ store, member }] : [])),
    )
    const processes = [...plan.servers, ...plan.nodes].filter((name) => this.#sim.process(name).life !== undefined)
    if (processes.length === 0) return undefined
    for (const { store, member } of members) store.stopMember(member)
    for (const name of processes) {
      this.#processes.kill(name, amount)
      this.#told(kind, this.#nameOf(name), {})()
    }
    replace?.(processes)
    const back = this.#told(kind, `region:${target}`, {}, () => {
      // Stores first, because the other processes need them.
      for (const { store, member } of members) store.startMember(member)
      for (const name of processes) if (this.#sim.process(name).life === undefined) this.#processes.start(name)
    })
    return this.#settling(target, back)
  }

  /** The machine keeps its name and address but loses everything on its disks. */
  #replaceMachine(name: string): void {
    this.#sim.replaceDisks(name)
    if (this.#sim.disks.has(name)) this.#record({ fault: 'disk-lost', target: this.#nameOf(name) }, {})()
  }

  /** The region starts again at once, but electing its leaders takes some time. */
  #settling(region: string, back: Undo): Undo {
    return () => {
      back()
      const settled = this.#record({ fault: 'storm', target: `region:${region}/back` }, {})
      this.#sim.scheduler.after(SETTLE_MS, 'region settled', settled)
    }
  }

  #pause({ kind, target }: RecordedStep): Undo | undefined {
    const { life } = this.#sim.process(target)
    if (life === undefined || life.stopped) return undefined
    life.stop()
    return this.#told(kind, this.#nameOf(target), {}, () => life.resume(this.#sim.scheduler))
  }

  #cut({ kind, target }: RecordedStep): Undo | undefined {
    const { links } = this.#sim
    const [from = '', to = '*'] = target.split('>')
    if (from === to) return undefined
    const ways: (readonly [string, string])[] = [[from, to]]
    if (kind !== 'cut-one-way') ways.push([to, from])
    for (const way of ways) links.cut(...way)
    const name = kind === 'isolate' ? this.#nameOf(target) : `link:${target}`
    const heal = (): void => {
      for (const way of ways) links.heal(...way)
    }
    const isRegion = kind === 'isolate' && !this.#sim.processes.has(target)
    return isRegion ? this.#settling(target, this.#told(kind, name, {}, heal, 0)) : this.#told(kind, name, {}, heal)
  }

  #trouble({ kind, target, amount }: RecordedStep): Undo {
    const { links } = this.#sim
    links.trouble(
      target,
      kind === 'slow-link' ? { loss: 0, repeat: 0, delayMs: amount } : { loss: amount, repeat: amount, delayMs: 20 },
    )
    return this.#told(kind, `link:${target}`, { amount }, () => links.trouble(target, undefined))
  }

  #clock({ kind, target, amount }: RecordedStep): Undo {
    const { machine } = this.#sim.process(target)
    const name = this.#nameOf(target)
    if (kind === 'clock-jump') {
      machine.stepWall(amount)
      // The clock is corrected at the end. Processes that saw its stamps issue none until their clocks have caught up.
      const settleMs = Math.abs(amount) + SETTLE_MS
      return this.#told(kind, name, { ms: amount }, () => machine.stepWall(-amount), settleMs)
    }
    if (kind === 'clock-rate') {
      machine.setRate(amount)
      return this.#told(kind, name, { rate: amount }, () => machine.setRate(1))
    }
    machine.freeze(amount === 1 ? 'seen' : 'unseen')
    return this.#told(kind, name, { seen: amount }, () => machine.thaw())
  }

  /** Changes a setting and changes it back, as an operator would: one commit each, while all processes run. */
  #setting({ kind, target, amount }: RecordedStep): Undo | undefined {
    const { cluster } = this.#sim.store(GLOBAL_TIER)
    const stored = cluster.history.at(SETTINGS_KEY)
    if (stored === undefined) return undefined
    const before = decodeSettings(stored.value)
    if (target !== 'regionLeaseMs' && target !== 'nodeLeaseMs') throw new Error(`assertion: no setting ${target}`)
    const put = (ms: number): void => {
      const now = decodeSettings(cluster.history.at(SETTINGS_KEY)?.value ?? stored.value)
      const value = encodeSettings(changeSettings(now, { [target]: ms }))
      cluster.apply({ guards: [], operations: [{ kind: 'put', key: SETTINGS_KEY, value }] })
    }
    put(amount)
    return this.#told(kind, `setting:${target}`, { ms: amount }, () => put(before[target]))
  }

  #storeDown({ kind, target, amount }: RecordedStep): Undo | undefined {
    const store = this.#sim.store(target)
    const up = store.members.filter((member) => store.isUp(member))
    const leader = store.leader ?? up[0]
    if (leader === undefined || up.length < store.members.length) return undefined
    const others = up.filter((member) => member !== leader)
    const majority = Math.floor(store.members.length / 2)
    const struck = amount === 1 ? [leader, ...others.slice(0, majority)] : [leader]
    for (const member of struck) store.stopMember(member)
    const quorum = struck.length > majority ? 'lost' : 'kept'
    return this.#told(kind, `store:${target}`, { members: struck.length, quorum }, () => {
      for (const member of struck) store.startMember(member)
    })
  }

  #told(
    kind: RecordedFault,
    target: string,
    params: FaultOnEvent['params'],
    undo: Undo = () => {},
    settleMs = SETTLING.has(kind) ? SETTLE_MS : 0,
  ): Undo {
    const over = this.#record({ fault: FAULT_NAMES[kind], target }, params)
    return () => {
      undo()
      if (settleMs === 0) over()
      else this.#sim.scheduler.after(settleMs, 'fault over', over)
    }
  }

  /** Records the start of a fault; returns a function that records its end. */
  #record(what: Pick<FaultOnEvent, 'fault' | 'target'>, params: FaultOnEvent['params']): Undo {
    const id = `f${++this.#ids}`
    this.#recorder.record({ kind: 'fault.on', id, ...what, params })
    return () => this.#recorder.record({ kind: 'fault.off', id, ...what })
  }

  #nameOf(target: string): string {
    const process = this.#sim.processes.get(target)
    return process === undefined ? `region:${target}` : `${process.kind}:${target}`
  }
}
