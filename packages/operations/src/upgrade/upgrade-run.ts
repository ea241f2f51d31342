import type { EvacuationOrder, MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import type { GetUpgradeResponse, NodeStatus } from '@meridian/protocol'
import { counted, isMeridianError, MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { attempt, callOptions, persistently } from '../context.ts'
import type { OperationContext } from '../context.ts'
import { positionsOf, untilWhole, WHOLE_MS_MAX } from '../restart/whole-region.ts'
import type { Positions } from '../restart/whole-region.ts'
import { forbids, lacksWith, membersOf, unlessSilent } from './gates.ts'
import { etcdAlone, goesOnWithout, machinesOf, stopsGlobalTier } from './machines.ts'
import type { Machine } from './machines.ts'

/** How long the processes of a machine may take until they say the new version, ms. */
const BACK_MS_MAX = 120_000
const LOOK_EVERY_MS = 500

/** What changes things outside the client's reach. */
export interface UpgradeTools {
  /** Checks that the machine can be upgraded. @returns what installs the version there and restarts its processes */
  installer(machine: Machine): () => Promise<void>
  /**
   * Runs an evacuation or a return to its end, through servers that know evacuations. Those of the client may be too old.
   *
   * @param mark stands in the id of the operation, before its random digits
   * @returns how many ranges stay where they are
   */
  moveRanges(order: Pick<EvacuationOrder, 'region' | 'verb' | 'reason'>, mark: string): Promise<number>
}

/** What is to do in one region. */
export interface RegionPlan {
  readonly region: RegionId
  /** Machines with a process of another version, in the order in which they are upgraded. */
  readonly due: readonly Machine[]
  readonly kept: readonly Machine[]
  /** The region cannot write while one of them is down. So its ranges leave it first. */
  readonly evacuates: boolean
  /** How many of these ranges cannot leave. */
  readonly staying: number
  /** One of them has a voter that the global tier cannot do without, so other regions may stop writing too. */
  readonly stopsOthers: boolean
  /** Members of etcd on machines where nothing tells a version. */
  readonly byHand: readonly string[]
}

/**
 * Brings the machines of a cluster to one version. It keeps no state: what is left to do follows from what the processes run, and
 * from the last evacuation of a region.
 */
export class UpgradeRun {
  readonly version: string
  readonly #context: OperationContext
  readonly #client: MeridianClient

  constructor(context: OperationContext, version: string) {
    this.version = version
    this.#context = context
    this.#client = context.client
  }

  /** The cluster version and what every process runs. */
  releases(): Promise<GetUpgradeResponse> {
    return this.#ask(() => this.#client.operations.upgrade(callOptions(this.#context)))
  }

  forbids(): Promise<readonly string[]> {
    return forbids(this.#context)
  }

  async plan(region: RegionId): Promise<RegionPlan> {
    const [context, client] = [this.#context, this.#client]
    const [{ processes }, status, members, voters] = await Promise.all([
      this.releases(),
      this.#ask(() => client.control.status(region, callOptions(context))),
      this.#ask(() => membersOf(context, region)),
      this.#ask(() => membersOf(context)),
    ])
    const machines = machinesOf(region, processes, status)
    const due = machines.filter((machine) => machine.processes.some(({ version }) => version !== this.version))
    const nodes = status.nodes.filter((node) => node.status !== 'decommissioned')
    const positions = await this.#positions(nodes)
    const evacuates = due.some((machine) => !goesOnWithout(machine, machines, members, positions))
    const query = { kind: 'evacuate', region, target: undefined } as const
    const leaving = evacuates ? await this.#ask(() => client.operations.plan(query, callOptions(context))) : []
    return {
      region,
      due,
      kept: machines.filter((machine) => !due.includes(machine)),
      evacuates,
      staying: leaving.filter(({ target, obstacles }) => target === '' || obstacles.length > 0).length,
      stopsOthers:
        processes.some((each) => each.region !== region) && due.some((each) => stopsGlobalTier(each, voters)),
      // A voter is named after its region.
      byHand: etcdAlone(machines, [...voters.filter(({ name }) => name === region), ...members]),
    }
  }

  /**
   * Moves the ranges out of the region, if it cannot keep them.
   *
   * @throws MeridianError UNAVAILABLE when the cluster is not healthy, or if ranges cannot leave and `acceptsSilence` is false
   */
  async prepare(
    { region, evacuates, staying, stopsOthers }: RegionPlan,
    acceptsSilence: boolean,
    tools: UpgradeTools,
  ): Promise<void> {
    if (stopsOthers && !acceptsSilence) {
      const advice = 'let regions or a witness join until there are three voters, or accept it with --accept-silence'
      throw new MeridianError(
        'UNAVAILABLE',
        `writes may stop in all regions while the voter of ${region} restarts: ${advice}`,
      )
    }
    if (!evacuates) return
    if (!(await this.#hasEvacuated(region))) {
      await this.#untilAllowed()
      if (staying > 0 && !acceptsSilence) {
        throw new MeridianError(
          'UNAVAILABLE',
          `${counted(staying, 'range')} cannot leave ${region}, and would take no writes while it restarts: see "meridian region ` +
            `evacuate ${region} --dry-run", or accept it with --accept-silence`,
        )
      }
    }
    await tools.moveRanges({ region, verb: 'evacuate', reason: `upgrade to ${this.version}` }, MARK)
  }

  /** @returns how long it took, ms */
  async upgrade(machine: Machine, region: RegionId, tools: UpgradeTools): Promise<number> {
    const { clock } = this.#context
    const install = tools.installer(machine)
    await this.#untilAllowed()
    const beganMs = clock.nowMs()
    await install()
    await this.#untilItRuns(machine)
    await untilWhole(this.#context, () => lacksWith(this.#context, region), WHOLE_MS_MAX)
    return clock.nowMs() - beganMs
  }

  /** Ends the evacuation that `prepare` began. @returns how many ranges did not come back */
  async finish(region: RegionId, tools: UpgradeTools): Promise<number> {
    if (!(await this.#hasEvacuated(region))) return 0
    return tools.moveRanges({ region, verb: 'return', reason: `upgraded to ${this.version}` }, MARK)
  }

  /** Voters of regions that run nothing else. */
  async witnesses(): Promise<readonly string[]> {
    const { processes } = await this.releases()
    const regions = new Set(processes.map(({ region }) => region))
    const voters = await this.#ask(() => membersOf(this.#context))
    return etcdAlone(
      [],
      voters.filter(({ name }) => !regions.has(name)),
    )
  }

  #ask<T>(call: () => Promise<T>): Promise<T> {
    return persistently(this.#context, call)
  }

  /** Without those of nodes that do not answer. With such a node, no machine is upgraded. */
  async #positions(nodes: readonly NodeStatus[]): Promise<Positions> {
    const { signal } = this.#context
    const asked = nodes.map(async (node) => {
      const found = await attempt(signal, () => positionsOf(this.#client.nodes, [node], signal))
      return isMeridianError(found) ? [] : [...found]
    })
    return new Map((await Promise.all(asked)).flat())
  }

  #untilAllowed(): Promise<void> {
    return untilWhole(this.#context, () => this.forbids(), this.#context.timeoutMs)
  }

  /** Whether the last evacuation or return of the region is an evacuation by an upgrade. */
  async #hasEvacuated(region: RegionId): Promise<boolean> {
    const all = await this.#ask(() => this.#client.operations.list(true, callOptions(this.#context)))
    const last = all
      .filter(
        ({ kind, source, target }) =>
          (kind === 'evacuate' && source === region) || (kind === 'return' && target === region),
      )
      .toSorted((a, b) => Number(b.startedWallMs - a.startedWallMs))[0]
    return last?.operation.startsWith(`evacuate:${region}:${MARK}`) ?? false
  }

  async #untilItRuns({ address, processes }: Machine): Promise<void> {
    const { clock, signal, report } = this.#context
    const names = new Set(processes.map(({ name }) => name))
    const text = (others: readonly string[]): string =>
      `${address} does not run ${this.version} yet: ${others.join(', ')}`
    const others = await pollUntil(
      () => this.#otherVersions(names),
      (seen) => seen.length === 0,
      {
        clock,
        signal,
        everyMs: LOOK_EVERY_MS,
        limitMs: BACK_MS_MAX,
        onWait: (seen) => report.progress(text(seen)),
      },
    )
    if (others.length === 0) return
    const advice = 'does your command install it and restart the processes? Their logs may say why they do not start'
    throw new MeridianError('UNAVAILABLE', `${text(others)}; ${advice}`)
  }

  /** What those processes run, or why nobody says it, in words. Empty if all run the wanted version. */
  #otherVersions(names: ReadonlySet<string>): Promise<readonly string[]> {
    return unlessSilent(this.#context, async () => {
      const { processes } = await this.#client.operations.upgrade(callOptions(this.#context))
      return processes.flatMap(({ name, version }) =>
        names.has(name) && version !== this.version ? [`${name} runs ${version}`] : [],
      )
    })
  }
}

/** Ids of evacuations by an upgrade have this before their random digits. */
const MARK = 'upgrade-'
