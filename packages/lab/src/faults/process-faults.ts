import { childrenOf, identityOf, isAlive, serverName, signalProcess } from '@meridian/deploy'
import type { ProcessState, Supervisor } from '@meridian/deploy'
import { systemClock } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import { processName } from '../world/world-processes.ts'
import type { WorldProcessSpec } from '../world/world-processes.ts'
import type { WorldRegion } from '../world/world.ts'
import { resetPreloaded, hasPreload, tellPreloaded } from './preload.ts'
import type { NamedProcess, ProcessEffect } from './effects.ts'
import { limitFiles } from './file-limit.ts'

const POLL_MS = 10

export interface LabProcess extends NamedProcess {
  readonly state: ProcessState
  readonly pid: number | undefined
  /** `jump-clock` reaches it. */
  readonly hasClock: boolean
}

/** Does to the processes of a lab what faults ask for. The children of PostgreSQL have process groups of their own. */
export class ProcessFaults {
  readonly #supervisor: Supervisor
  readonly #specs: readonly WorldProcessSpec[]
  readonly #regions: readonly WorldRegion[]
  readonly #starts = new Map<string, Promise<void>>()

  /** @param specs may grow later */
  constructor(supervisor: Supervisor, specs: readonly WorldProcessSpec[], regions: readonly WorldRegion[]) {
    this.#supervisor = supervisor
    this.#specs = specs
    this.#regions = regions
    for (const { spec } of specs) resetPreloaded(spec)
  }

  list(): LabProcess[] {
    const statuses = new Map(this.#supervisor.list().map((each) => [each.name, each]))
    return this.#regions.flatMap(({ id, nodes, servers, globalEtcd }) =>
      this.#specs
        .filter(({ region }) => region === id)
        .map(({ kind, region, spec }) => ({
          name: spec.name,
          region,
          kind: spec.name === globalEtcd?.processName ? ('voter' as const) : kind,
          zone: nodes.find((node) => node.processName === spec.name)?.zone,
          address: servers.find((_, i) => spec.name === processName(id, serverName(id, i + 1))),
          state: statuses.get(spec.name)?.state ?? 'stopped',
          pid: statuses.get(spec.name)?.pid,
          hasClock: hasPreload(spec),
        })),
    )
  }

  /** All are stopped first, so that none sees another one die. */
  async kill(names: readonly string[]): Promise<void> {
    for (const name of names) this.#supervisor.pause(name)
    const children = names.flatMap((name) => this.#children(name)).map(identityOf)
    for (const { pid } of children) signalProcess(pid, 'SIGKILL')
    await Promise.all(names.map((name) => this.#supervisor.kill(name)))
    // PostgreSQL refuses to start while one of them has the shared memory.
    while (children.some(isAlive)) await systemClock.sleep(POLL_MS)
  }

  /**
   * Sends SIGTERM, and waits for the exits.
   *
   * @returns how each process that ran has exited, for people
   * @throws MeridianError UNAVAILABLE if one has not exited in its time, and was killed
   */
  async stop(names: readonly string[]): Promise<string[]> {
    const running = names.filter((name) => this.#pid(name) !== undefined)
    await Promise.all(names.map((name) => this.#supervisor.stop(name)))
    const ended = this.#supervisor.list().filter(({ name }) => running.includes(name))
    const killed = ended.find(({ lastExit }) => lastExit === 'SIGKILL')
    if (killed !== undefined)
      throw new MeridianError('UNAVAILABLE', `${killed.name} did not exit after SIGTERM: see ${killed.logFile}`)
    return ended.map(({ name, lastExit }) => `${name} has exited with ${lastExit} after SIGTERM`)
  }

  /** Sets one effect, for the present run of the process. */
  set(name: string, kind: 'pause' | 'fill-disk' | 'jump-clock', effect: ProcessEffect): void {
    const { paused, full } = effect
    const { spec } = this.#spec(name)
    const pid = this.#pid(name)
    if (kind !== 'pause') tellPreloaded(spec, pid, effect)
    if (pid === undefined) return
    if (kind === 'fill-disk') limitFiles(spec, pid, full)
    if (kind === 'pause') {
      if (paused) this.#supervisor.pause(name)
      for (const child of this.#children(name)) signalProcess(child, paused ? 'SIGSTOP' : 'SIGCONT')
      if (!paused) this.#supervisor.resume(name)
    }
  }

  /**
   * Starts those that do not run, stores first, and waits until they are ready. One that fails does not hold up the others.
   *
   * @param isWanted asked just before each start
   */
  async start(names: readonly string[], isWanted: (name: string) => boolean): Promise<void> {
    // A database before its agent, and after the stores.
    const ranks = Map.groupBy(names, (name) => Math.min(2, this.#spec(name).stopRank))
    const starts: Promise<void>[] = []
    for (const rank of [2, 1, 0]) {
      starts.push(...(ranks.get(rank) ?? []).filter(isWanted).map((name) => this.#start(name)))
      await Promise.allSettled(starts)
    }
    await Promise.all(starts)
  }

  async #start(name: string): Promise<void> {
    if (!this.#starts.has(name) && this.#pid(name) === undefined) {
      const start = this.#supervisor.restart(name).finally(() => this.#starts.delete(name))
      this.#starts.set(name, start)
    }
    await this.#starts.get(name)
  }

  #children(name: string): number[] {
    const pid = this.#pid(name)
    return pid !== undefined && this.#spec(name).kind === 'postgres' ? childrenOf(pid) : []
  }

  #pid(name: string): number | undefined {
    return this.#supervisor.list().find((each) => each.name === name)?.pid
  }

  #spec(name: string): WorldProcessSpec {
    const found = this.#specs.find(({ spec }) => spec.name === name)
    if (found === undefined) throw new Error(`assertion: no process named ${name}`)
    return found
  }
}
