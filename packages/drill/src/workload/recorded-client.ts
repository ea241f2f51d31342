import { MeridianClient, silentBus } from '@meridian/client'
import type { ClientEvent, ReadOptions, Row, Write, WriteOptions, WriteOutcome } from '@meridian/client'
import type { FeedBus } from '@meridian/feed'
import { openNatsBus } from '@meridian/feed/nats'
import { valueMark } from '@meridian/history'
import type { Recorder } from '@meridian/history'
import { silentLogger } from '@meridian/loop'
import type { TlsIdentity } from '@meridian/loop'
import type { Dialling } from '@meridian/rpc'
import { formatKey, formatMs, formatToken, isMeridianError, MeridianError, regionId } from '@meridian/topology'
import type { Key, KeyRange, KeyspaceName } from '@meridian/topology'
import { PATIENCE_MS } from '../wait-until.ts'

const NS_PER_S = 1e9

interface Sent {
  readonly value: string
  readonly t0: number
  /** When the client finished the request, with the information that it had then. */
  settled: { at: number; event: Extract<ClientEvent, { kind: 'write' }> } | undefined
}

/** Where a client runs: in a region of an emulated WAN or, without a proxy, on its own host. */
export interface ClientPlace {
  readonly id: string
  readonly servers: readonly string[]
  /** Empty: the map is polled from the servers. */
  readonly nats: readonly string[]
  readonly hosts: Readonly<Record<string, string>>
  readonly proxy: string
  readonly tls?: TlsIdentity | undefined
  readonly login?: Dialling['login']
}

/** How processes at this place reach names: their own directly, all others over the emulated WAN if there is one. */
export const diallingOf = ({ hosts, proxy, tls, login }: ClientPlace): Dialling =>
  proxy === '' ? { hosts, tls, login } : { hosts, proxy, tls, login }

export interface Detours {
  /** Replacements for the bus and the servers, to cut a client off from its sources. */
  readonly bus?: (bus: FeedBus) => FeedBus
  readonly servers?: readonly string[]
  /** For long runs: records no attempts, and of equal refusals one per second. */
  readonly brief?: boolean
}

/**
 * A client in one region that records every write, read, attempt and refusal. Do not run two writes or two reads of the
 * same key at the same time: the client's events name only the key.
 */
export class RecordedClient implements AsyncDisposable {
  readonly region: ClientPlace
  readonly name: string
  readonly client: MeridianClient
  readonly #recorder: Recorder
  readonly #bus: FeedBus
  readonly #sent = new Map<Key, Sent>()
  /** Running reads, with the state that the answer is based on. */
  readonly #reading = new Map<Key, Extract<ClientEvent, { kind: 'read' }> | undefined>()
  /** If it is brief: when each kind of refusal was last recorded. */
  readonly #refusedAt: Map<string, number> | undefined
  #reads = 0

  private constructor(region: ClientPlace, name: string, recorder: Recorder, bus: FeedBus, detours: Detours) {
    this.region = region
    this.name = name
    this.#recorder = recorder
    this.#bus = bus
    this.#refusedAt = detours.brief === true ? new Map() : undefined
    this.client = new MeridianClient({
      servers: detours.servers ?? region.servers,
      bus: detours.bus?.(bus) ?? bus,
      ...(detours.servers === undefined && { region: regionId(region.id) }),
      dialling: diallingOf(region),
      name: bus === silentBus ? null : name,
      observe: (event) => this.#observe(event),
    })
  }

  /** Resolves when the client has the whole map. @throws MeridianError UNAVAILABLE after five minutes */
  static async open(
    region: ClientPlace,
    name: string,
    recorder: Recorder,
    signal: AbortSignal,
    detours: Detours = {},
  ): Promise<RecordedClient> {
    const { nats: servers, tls } = region
    const bus = servers.length === 0 ? silentBus : await openNatsBus({ servers, name, log: silentLogger, tls })
    const client = new RecordedClient(region, name, recorder, bus, detours)
    const late = AbortSignal.timeout(PATIENCE_MS)
    try {
      await client.client.synced(AbortSignal.any([signal, late]))
    } catch (error) {
      await client[Symbol.asyncDispose]()
      if (signal.aborted || !late.aborted) throw error
      const what = `${name} gave up waiting for the map of ${region.id} after ${formatMs(PATIENCE_MS)}`
      throw new MeridianError('UNAVAILABLE', what, { cause: error })
    }
    return client
  }

  async write(keyspace: KeyspaceName, writes: readonly Write[], options?: WriteOptions): Promise<WriteOutcome[]> {
    const t0 = this.#recorder.now()
    for (const { key, value } of writes) {
      if (value === undefined) throw new Error('assertion: a workload deletes nothing')
      if (this.#sent.has(key)) throw new Error(`assertion: ${formatKey(key)} is being written already`)
      this.#sent.set(key, { value: valueMark(value), t0, settled: undefined })
    }
    const outcomes = await this.client.write(keyspace, writes, options)
    for (const outcome of outcomes) this.#recordWrite(keyspace, outcome)
    return outcomes
  }

  async get(keyspace: KeyspaceName, key: Key, options?: ReadOptions): Promise<Row | undefined> {
    if (this.#reading.has(key)) throw new Error(`assertion: ${formatKey(key)} is being read already`)
    this.#reading.set(key, undefined)
    const request = { client: this.name, cseq: `read-${(this.#reads += 1)}` }
    const route = this.client.router.route(keyspace, key)
    this.#recorder.record({
      kind: 'req.inv',
      ...request,
      tier: 'data',
      // If the shard is cut meanwhile, the checkers find the part that has the key.
      shard: route.ok ? route.route.shardId : '',
      key: `${keyspace}/${formatKey(key)}`,
      f: 'read',
      mode: options?.mode ?? 'quorum',
      value: '',
      expected: '',
      op: '',
    })
    try {
      const row = await this.client.get(keyspace, key, options)
      const seen = this.#reading.get(key)
      if (seen === undefined) throw new Error(`assertion: ${formatKey(key)} was read, and nobody answered`)
      this.#recorder.record({
        kind: 'req.ok',
        ...request,
        value: row === undefined ? '' : valueMark(row.value),
        idx: seen.index.toString(),
        token: formatToken(seen.token),
        shard: seen.shard,
        duplicate: false,
      })
      return row
    } catch (error) {
      if (isMeridianError(error)) this.#recorder.record({ kind: 'req.fail', ...request, code: error.code })
      throw error
    } finally {
      this.#reading.delete(key)
    }
  }

  scan(keyspace: KeyspaceName, interval: KeyRange, options?: ReadOptions): AsyncIterable<Row> {
    return this.client.scan(keyspace, interval, options)
  }

  count(keyspace: KeyspaceName, interval: KeyRange, options?: ReadOptions): Promise<bigint> {
    return this.client.count(keyspace, interval, options)
  }

  /** Reads one key from each leader node, to open the connections before the measurement. */
  async connectTo(keyspace: KeyspaceName, keys: readonly Key[], signal: AbortSignal): Promise<void> {
    const byNode = new Map<string, Key>()
    for (const key of keys) {
      const result = this.client.router.route(keyspace, key)
      if (result.ok && !byNode.has(result.route.leader)) byNode.set(result.route.leader, key)
    }
    await Promise.all([...byNode.values()].map((key) => this.client.get(keyspace, key, { signal })))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.client[Symbol.asyncDispose]()
    await this.#bus[Symbol.asyncDispose]()
  }

  #observe(event: ClientEvent): void {
    if (event.kind === 'write') {
      const sent = this.#sent.get(event.key)
      if (sent !== undefined) sent.settled = { at: this.#recorder.now(), event }
      return
    }
    if (event.kind === 'read') {
      if (this.#reading.has(event.key)) this.#reading.set(event.key, event)
      return
    }
    const { operation, shard, node } = event
    if (this.#refusedAt !== undefined) {
      if (event.kind === 'attempt') return
      const [same, now] = [`${shard} ${node} ${event.code}`, this.#recorder.now()]
      if (now - (this.#refusedAt.get(same) ?? -Infinity) < NS_PER_S) return
      this.#refusedAt.set(same, now)
    }
    const where = { client: this.name, operation, shard, node, token: formatToken(event.token) }
    if (event.kind === 'attempt') this.#recorder.record({ kind: 'attempt', ...where })
    else this.#recorder.record({ kind: 'refused', ...where, code: event.code, adopted: event.adopted })
  }

  #recordWrite(keyspace: KeyspaceName, outcome: WriteOutcome): void {
    const { key, status } = outcome
    const sent = this.#sent.get(key)
    if (sent === undefined) throw new Error(`assertion: ${formatKey(key)} was not being written`)
    this.#sent.delete(key)
    const settled = sent.settled?.event
    const ok = outcome.status === 'ok'
    this.#recorder.record(
      {
        kind: 'write',
        client: this.name,
        t0: sent.t0,
        keyspace,
        key: formatKey(key),
        value: sent.value,
        status,
        session: settled?.identity.session ?? '',
        sequence: settled?.identity.sequence.toString() ?? '',
        // The shard that the write was first sent to. If it is cut, the checkers find the part that has the key.
        shard: ok ? shardOf(settled?.identity.session ?? '') : '',
        index: ok ? outcome.index.toString() : '',
        token: ok && settled?.token !== undefined ? formatToken(settled.token) : '',
        duplicate: ok && outcome.duplicate,
        code: ok ? '' : outcome.code,
      },
      sent.settled?.at,
    )
  }
}

/** A session is named `<client>:<shard>`. */
const shardOf = (session: string): string => session.slice(session.indexOf(':') + 1)
