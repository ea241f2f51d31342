import { randomInt, randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { DataServiceDefinition } from '@meridian/protocol'
import type { Barrier, RegisterNodeRequest, ShardPosition, ShardRecord, WireToken } from '@meridian/protocol'
import { clientOf, shardClient } from '@meridian/rpc'
import type { Channel, ChannelPool, ShardClient } from '@meridian/rpc'
import { isMeridianError, messageOf } from '@meridian/topology'
import type { PlayedRegion } from './played-region.ts'

/** Makes one write to the key, as an application would. @returns whether it was acknowledged */
export type Write = (to: { shardId: string; token: WireToken; key: string; address: string }) => Promise<boolean>

export interface TrialOptions {
  readonly region: PlayedRegion
  readonly pool: ChannelPool
  readonly keyspace: string
  /** Written to, and split at. */
  readonly key: string
  /** How long the node may take for one step, ms. */
  readonly patienceMs: number
  /** Undefined: a node of the default pool is written through `DataService`, and others are not written. */
  readonly write?: Write | undefined
  /** Kills the node and starts it again. */
  readonly crash?: (() => Promise<void>) | undefined
  readonly signal: AbortSignal
}

/** What the node did against a rule. */
export class Breach extends Error {}

export function demand(isTrue: boolean, otherwise: string): asserts isTrue {
  if (!isTrue) throw new Breach(otherwise)
}

export const sameToken = (a: WireToken | undefined, b: WireToken | undefined): boolean =>
  a?.generation === b?.generation && a?.epoch === b?.epoch

const LOOK_EVERY_MS = 25

/** One shard on the node under test. Its token only rises, so each rule begins anew whatever the one before has left. */
export class Trial {
  readonly options: TrialOptions
  readonly region: PlayedRegion
  /** Ids and generations that no earlier run has used. */
  #place = { rangeId: randomInt(1_000_000_000, 4_000_000_000), ordinal: 0, start: '', origin: '' }
  token: WireToken = { generation: BigInt(Date.now()), epoch: 0n }

  constructor(options: TrialOptions) {
    this.options = options
    this.region = options.region
  }

  get node(): RegisterNodeRequest {
    const node = this.region.registrations.at(-1)
    demand(node !== undefined, 'it has not registered')
    return node
  }

  get shardId(): string {
    return `${this.#place.rangeId}.${this.#place.ordinal}`
  }

  get client(): ShardClient {
    return shardClient(this.#channel)
  }

  get call(): { timeoutMs: number; signal: AbortSignal } {
    return { timeoutMs: this.options.patienceMs, signal: this.options.signal }
  }

  get #channel(): Channel {
    return this.options.pool.channel(this.node.address)
  }

  /** The first answer that is not false or undefined. A node that restarts may fail calls meanwhile. @throws Breach */
  async until<T>(otherwise: string, look: () => T | false | undefined | Promise<T | false | undefined>): Promise<T> {
    let failure = ''
    for (const endMs = performance.now() + this.options.patienceMs; performance.now() < endMs;) {
      try {
        const found = await look()
        if (found !== false && found !== undefined) return found
        failure = ''
      } catch (error) {
        if (!isMeridianError(error)) throw error
        failure = `: ${messageOf(error)}`
      }
      await this.pause(LOOK_EVERY_MS)
    }
    throw new Breach(otherwise + failure)
  }

  pause(ms: number): Promise<void> {
    return sleep(ms, undefined, { signal: this.options.signal })
  }

  async position(shardId = this.shardId): Promise<ShardPosition | undefined> {
    const { positions } = await this.client.getPositions({ shardIds: [shardId] }, this.call)
    return positions.find((position) => position.shardId === shardId)
  }

  async isServing(): Promise<boolean> {
    return (await this.position())?.role === 'serving'
  }

  async barrier(operation: string): Promise<Barrier | undefined> {
    return (await this.client.getBarriers({ operation, shardIds: [this.shardId] }, this.call)).barriers[0]
  }

  /** Whether a write was acknowledged. */
  async write(token = this.token): Promise<boolean> {
    const { shardId, node } = this
    const { key, write } = this.options
    if (write !== undefined) return write({ shardId, token, key, address: node.clientAddress ?? node.address })
    const items = [{ sequence: 1n, key: Buffer.from(key), value: Buffer.from('node-check') }]
    const request = { shardId, token, session: randomUUID(), items }
    const { outcome } = await clientOf(DataServiceDefinition, this.#channel).write(request, this.call)
    return outcome?.$case === 'results' && outcome.value.items[0]?.code === ''
  }

  /** Sends the shard under its next epoch, led by the node unless `change` says otherwise. */
  tell(change: Partial<ShardRecord> = {}): void {
    this.token = { ...this.token, epoch: this.token.epoch + 1n }
    this.region.assign([this.#record(change)])
  }

  /** As `tell`, and waits until a renewal reports it as applied. */
  async tellAndWait(change: Partial<ShardRecord>): Promise<void> {
    this.tell(change)
    await this.applied()
  }

  async applied(): Promise<void> {
    const { region } = this
    await this.until(
      'no renewal reports the revision of the last assignment',
      () => region.appliedRevision >= region.revision,
    )
  }

  /** Makes the node the leader under a new token, with a region lease. */
  lead(change?: Partial<ShardRecord>): Promise<ShardPosition> {
    this.region.confirmedGeneration = this.token.generation
    this.tell(change)
    return this.serving()
  }

  serving(shardId = this.shardId): Promise<ShardPosition> {
    return this.until(`it does not report shard ${shardId} as "serving" under the token of its record`, async () => {
      const position = await this.position(shardId)
      return position?.role === 'serving' && sameToken(position.promised, this.token) && position
    })
  }

  /** As `lead`, until a write is acknowledged. */
  async open(change?: Partial<ShardRecord>): Promise<void> {
    await this.lead(change)
    await this.until('it acknowledges no write as the leader', () => this.write())
  }

  /** Freezes the shard as a transfer does. */
  freeze(operation: string): Promise<Barrier> {
    this.tell({ freezeOperation: operation })
    return this.until('it tells no barrier of a frozen shard', () => this.barrier(operation))
  }

  nextGeneration(): void {
    this.token = { generation: this.token.generation + 1n, epoch: 0n }
  }

  /** Cuts the shard at the key. The right part is the shard from now on. @returns the id of the left part */
  split(): string {
    const { shardId: origin } = this
    this.token = { generation: this.token.generation + 1n, epoch: 1n }
    this.region.confirmedGeneration = this.token.generation
    const { rangeId } = this.#place
    const left = this.#record({ shardId: `${rangeId}.1`, end: Buffer.from(this.options.key), origin })
    this.#place = { rangeId: rangeId + 1, ordinal: 0, start: this.options.key, origin }
    this.region.assign([left, this.#record({})])
    return left.shardId
  }

  #record(change: Partial<ShardRecord>): ShardRecord {
    const { nodeId, address } = this.node
    const { rangeId, start, origin } = this.#place
    return {
      shardId: this.shardId,
      rangeId,
      keyspace: this.options.keyspace,
      start: Buffer.from(start),
      end: Buffer.of(),
      token: this.token,
      region: 'node-check',
      leader: nodeId,
      leaderAddress: address,
      leaderNodeEpoch: this.region.epoch,
      replicas: [{ nodeId, address }],
      role: 'owner',
      freezeOperation: '',
      learners: [],
      prior: [],
      ownerToken: undefined,
      origin,
      ...change,
    }
  }
}
