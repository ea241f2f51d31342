import type { Timing } from '@meridian/deploy'
import type { Jobs } from '@meridian/global'
import { EMPTY_KEY, keyOfText, operationId, RANGES_PER_COMMIT_MAX, regionId, statedPolicy } from '@meridian/topology'
import type { Key, OperationId, OwnershipCommand, RangeDescriptor, RegionId } from '@meridian/topology'
import type { Bends } from '../cluster/bends.ts'
import { KEYSPACE as keyspace, PROFILES } from '../cluster/plan.ts'
import { SimCluster } from '../cluster/sim-cluster.ts'
import { Processes } from '../cluster/start.ts'
import { KeyedNode, POOL } from './keyed-node.ts'

type Server = Parameters<Processes['onOpen']>[0] & { readonly jobs: Jobs }

const WAIT_MS_MAX = 180_000

export const tenant = (id: number): Key => keyOfText(String(id).padStart(19, '0'))

/** Three simulated regions with real servers and one keyed node each. The last region is never lost, and runs the jobs. */
export class TenantWorld {
  readonly sim: SimCluster
  readonly processes: Processes
  readonly nodes: readonly KeyedNode[]
  readonly signal: AbortSignal = new AbortController().signal
  readonly #servers = new Map<RegionId, Server>()
  #operations = 0

  constructor(seed: number, timing: Partial<Timing> = {}, bends?: Bends) {
    this.sim = new SimCluster(seed, { ...PROFILES.small, nodesPerRegion: 1, moratorium: false, timing }, bends)
    this.processes = new Processes(this.sim)
    this.processes.onOpen = (parts) => void this.#servers.set(parts.region, parts as Server)
    this.nodes = this.sim.plans.map((plan) => new KeyedNode(this.sim, plan))
  }

  /** The first region owns all keys, and these follow. */
  async open(bounds: readonly Key[] = [], followers: readonly number[] = [1, 2]): Promise<this> {
    for (const at of this.nodes.keys()) this.start(at)
    const [owner, standbys] = [this.region(0), followers.map((at) => this.region(at))]
    const hasNode = (region: RegionId): boolean => [...(this.server().nodesOf(region) ?? [])].length > 0
    await this.until('the start', () => this.#servers.size === 3 && [0, 1, 2].every((at) => hasNode(this.region(at))))
    await this.finish(
      this.mutate({
        kind: 'create-keyspace',
        keyspace,
        owner,
        standbys,
        placement: { pool: POOL, replicas: 1, ...statedPolicy({ maxLag: 'any' }) },
      }),
    )
    await this.finish(this.mutate({ kind: 'activate', keyspace, openings: [{ start: EMPTY_KEY, bounds }] }))
    await this.until('the opening', () => [0, ...followers].every((at) => (this.nodes[at]?.shards.size ?? 0) > 0))
    await this.pass(1000)
    return this
  }

  region(at: number): RegionId {
    return regionId(this.sim.plans[at]?.region ?? '')
  }

  server(at = 2): Server {
    const server = this.#servers.get(this.region(at))
    if (server === undefined) throw new Error('assertion: the server has not started')
    return server
  }

  get ranges(): readonly RangeDescriptor[] {
    return this.server().globalView.ranges.list(keyspace)
  }

  start(at: number): void {
    for (const name of this.sim.plans[at]?.servers ?? []) this.processes.start(name)
    this.nodes[at]?.start()
  }

  kill(at: number): void {
    const { servers = [], nodes = [] } = this.sim.plans[at] ?? {}
    for (const name of [...servers, ...nodes]) this.processes.kill(name)
  }

  operation(): OperationId {
    return operationId(`test-${++this.#operations}`)
  }

  async mutate(command: OwnershipCommand): Promise<void> {
    const { ownership, globalView } = this.server()
    const { revision } = await ownership.mutate(this.operation(), command, this.signal)
    await globalView.mirror.waitFor(revision, this.signal)
  }

  /** Begins the job, unless it runs, and cuts for it. */
  async cut(operation: OperationId, keys: readonly Key[]): Promise<void> {
    const { jobs, bounds } = this.server()
    const request = { operation, kind: 'played', order: {}, subject: '', reason: '', requester: '' }
    await jobs.begin(request, () => ({ phase: 'cutting' }), this.signal)
    await bounds.cut(keyspace, keys, operation, this.signal)
  }

  async end(job: OperationId): Promise<void> {
    await this.server().jobs.change(job, () => ({ phase: 'done' }), this.signal)
  }

  async beginMove(key: Key, to: number): Promise<void> {
    const request = {
      operation: this.operation(),
      keyspace,
      key,
      target: this.region(to),
      reason: '',
      evenSuspect: true,
    }
    await this.server().transfers.begin(request, this.signal)
  }

  /** Gives every second range to the second region. Thousands of transfers would take long, and no rows have to move. */
  async alternate(): Promise<void> {
    const all = this.ranges.filter((_, at) => at % 2 === 1).map(({ start }) => ({ start, target: this.region(1) }))
    while (all.length > 0)
      await this.mutate({
        kind: 'take-over',
        keyspace,
        from: this.region(0),
        takes: all.splice(0, RANGES_PER_COMMIT_MAX),
      })
  }

  pass(ms: number): Promise<void> {
    return this.sim.scheduler.run(this.sim.nowMs + ms)
  }

  async until(what: string, isDone: () => boolean): Promise<void> {
    for (const beganMs = this.sim.nowMs; !isDone(); await this.pass(100))
      if (this.sim.nowMs - beganMs > WAIT_MS_MAX)
        throw new Error(`waited in vain for ${what}`, { cause: this.sim.failures[0]?.error })
  }

  /** Lets time pass until `work` has ended. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let hasEnded = false
    void Promise.allSettled([work]).then(() => (hasEnded = true))
    await this.until('an answer', () => hasEnded)
    return work
  }
}
