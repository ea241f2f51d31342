import { RegionApi } from '@meridian/agent'
import { SynchronousServiceDefinition } from '@meridian/protocol'
import type { SynchronousRecord } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, ClientOf } from '@meridian/rpc'
import { isMeridianError, nodeId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { Recorded } from './plan/step.ts'

const ANSWER_MS_MAX = 5_000
const STATES = ['not-kept', 'none', 'alone', 'in-step'] as const
const NOT_KEPT: SynchronousRecord = { state: 'not-kept', standby: '', revision: 0n }

/** What one life of the agent knows of the global tier's record of its synchronous standby. */
export class KnownRecord {
  recorded: Recorded = { state: 'unknown' }
  #revision = 0n

  /** The request that writes this state. Until its answer, an `in-step` may commit at any time. */
  asks(state: 'none' | 'alone' | 'in-step', standby: NodeId | undefined): SynchronousRecord {
    if (state === 'in-step') this.recorded = { state: 'unknown' }
    return { state, standby: standby ?? '', revision: this.#revision }
  }

  heard(record: SynchronousRecord | undefined, how: 'read' | 'written'): void {
    const isOwn = how === 'written' || (this.recorded.isOwn === true && record?.revision === this.#revision)
    const state = STATES.find((each) => each === record?.state) ?? 'unknown'
    this.recorded = { state, standby: record?.standby ? nodeId(record.standby) : undefined, isOwn }
    this.#revision = record?.revision ?? 0n
  }
}

type Client = ClientOf<typeof SynchronousServiceDefinition>

/** Reads and writes that record at the servers of the region. */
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
    this.heard(await this.#ask((client) => client.getSynchronous({ nodeId: this.#self }, options)), 'read')
  }

  async write(state: 'none' | 'alone' | 'in-step', standby: NodeId | undefined, signal: AbortSignal): Promise<void> {
    const request = { nodeId: this.#self, record: this.asks(state, standby) }
    const options = { timeoutMs: ANSWER_MS_MAX, signal }
    this.heard(await this.#ask((client) => client.setSynchronous(request, options)), 'written')
  }

  async #ask(
    call: (client: Client) => Promise<{ record: SynchronousRecord | undefined }>,
  ): Promise<SynchronousRecord | undefined> {
    const api = this.#api
    try {
      return (await api.ask(() => call(clientOf(SynchronousServiceDefinition, this.#pool.channel(api.address))))).record
    } catch (error) {
      // While a server of 0.5.0 runs, the cluster version is below 6.
      if (isMeridianError(error, 'VERSION_MISMATCH')) return NOT_KEPT
      throw error
    }
  }
}
