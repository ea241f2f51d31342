import { RegionApi } from '@meridian/agent'
import { SynchronousServiceDefinition } from '@meridian/protocol'
import type { SynchronousRecord } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, ClientOf } from '@meridian/rpc'
import { nodeId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { Recorded } from './plan/step.ts'

// In synchronous mode, a failover must know whether the standby has every acknowledged commit, and cannot ask the lost
// owner. So the owner's agent keeps a record in the global tier, the etcd that spans the regions: `in-step` while
// commits wait for the standby, `alone` before they stop waiting, and `none` without such a standby. `not-kept` means
// that the cluster is too old for such records. Each write carries the last known revision, so that a delayed request
// fails.

const ANSWER_MS_MAX = 5_000
const STATES = ['not-kept', 'none', 'alone', 'in-step'] as const

/** What the running agent knows of its record. This class does no I/O. */
export class KnownRecord {
  recorded: Recorded = { state: 'unknown' }
  #revision = 0n

  /**
   * Builds the request that writes this state. An `in-step` may commit at any time until its response, so the state is
   * unknown.
   */
  asks(state: 'none' | 'alone' | 'in-step', standby: NodeId | undefined): SynchronousRecord {
    if (state === 'in-step') this.recorded = { state: 'unknown' }
    return { state, standby: standby ?? '', revision: this.#revision }
  }

  /** Takes in a response. `isOwn` stays true for as long as the record is the one that this agent wrote. */
  noteResponse(record: SynchronousRecord | undefined, how: 'read' | 'written'): void {
    const isOwn = how === 'written' || (this.recorded.isOwn === true && record?.revision === this.#revision)
    const state = STATES.find((each) => each === record?.state) ?? 'unknown'
    this.recorded = { state, standby: record?.standby ? nodeId(record.standby) : undefined, isOwn }
    this.#revision = record?.revision ?? 0n
  }
}

type Client = ClientOf<typeof SynchronousServiceDefinition>

/** Reads and writes the record through the region's Meridian servers. */
export class StandbyRecord extends KnownRecord {
  readonly #self: NodeId
  readonly #pool: ChannelPool
  readonly #api: RegionApi

  constructor(self: NodeId, pool: ChannelPool, servers: readonly string[]) {
    super()
    this.#self = self
    this.#pool = pool
    this.#api = new RegionApi(pool, servers)
  }

  async read(signal: AbortSignal): Promise<void> {
    const options = { timeoutMs: ANSWER_MS_MAX, signal }
    this.noteResponse(await this.#ask((client) => client.getSynchronous({ nodeId: this.#self }, options)), 'read')
  }

  async write(state: 'none' | 'alone' | 'in-step', standby: NodeId | undefined, signal: AbortSignal): Promise<void> {
    const request = { nodeId: this.#self, record: this.asks(state, standby) }
    const options = { timeoutMs: ANSWER_MS_MAX, signal }
    this.noteResponse(await this.#ask((client) => client.setSynchronous(request, options)), 'written')
  }

  async #ask(
    call: (client: Client) => Promise<{ record: SynchronousRecord | undefined }>,
  ): Promise<SynchronousRecord | undefined> {
    const api = this.#api
    return (await api.ask(() => call(clientOf(SynchronousServiceDefinition, this.#pool.channel(api.address))))).record
  }
}
