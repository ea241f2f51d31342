import { GLOBAL_TIER } from '@meridian/history'
import type { SchemaGateEvent } from '@meridian/history'
import type { ReadRequest, ReadResponse, WriteRequest, WriteResponse } from '@meridian/protocol'
import { MemoryStore } from '@meridian/store/memory'
import {
  decodePage,
  decodeRange,
  formatKey,
  isRollingOut,
  keyspacePrefix,
  pageKey,
  rangeIsOpen,
  revision,
  shardEnd,
  subjectCodec,
  subjectKey,
} from '@meridian/topology'
import type { RangeDescriptor, SubjectRecord } from '@meridian/topology'
import { KEYSPACE, SUBJECT } from '../cluster/plan.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import type { Handled } from '../net/network.ts'
import { isRemoving } from '../workload/schema-changer.ts'
import type { SimRecorder } from './sim-recorder.ts'

/** Records rollouts from the commits of the stores, the disks of the nodes, and their answers to clients. */
export class SchemaRecording {
  readonly counts = { gates: 0, halts: 0, rollbacks: 0, rangeChangesInRollouts: 0, schemaRefusals: 0 }
  readonly #sim: SimCluster
  readonly #recorder: SimRecorder
  readonly #onDisks = new Map<string, object | undefined>()
  readonly #ranges = new Map<string, RangeDescriptor>()
  #record: SubjectRecord | undefined

  constructor(sim: SimCluster, recorder: SimRecorder) {
    this.#sim = sim
    this.#recorder = recorder
    void this.#watch()
  }

  /** Call it whenever the disk may have changed. */
  look(node: string): void {
    const stored = this.#sim.disks.get(node)?.schemas.get(KEYSPACE)
    if (stored === this.#onDisks.get(node)) return
    this.#onDisks.set(node, stored)
    const { number: version = 0, digest = '' } = stored?.held ?? {}
    const removed = stored !== undefined && stored.contracted === version && isRemoving(stored.held) ? version : 0
    const { region } = this.#sim.process(node)
    this.#recorder.record({
      kind: 'schema.disk',
      node,
      region,
      version,
      digest,
      active: stored?.active.number ?? 0,
      removed,
    })
  }

  handled({ life, method, request, response }: Handled): void {
    if (response === undefined || (method !== 'DataService/Write' && method !== 'DataService/Read')) return
    // The codec of the named method created both.
    const { schemaVersion: needed = 0 } = request as WriteRequest | ReadRequest
    const { outcome } = response as WriteResponse | ReadResponse
    if (outcome?.$case === 'refusal' && outcome.value.code === 'SCHEMA_BEHIND') this.counts.schemaRefusals += 1
    if (outcome?.$case === 'results' && needed > 0)
      this.#recorder.by(life, { kind: 'schema.serve', node: life.process.name, needed })
  }

  finish(): void {
    const nodes = [...this.#sim.disks.keys()].filter((node) => this.#sim.process(node).life !== undefined)
    this.#recorder.record({ kind: 'schema.final', nodes })
  }

  async #watch(): Promise<void> {
    const store = new MemoryStore(this.#sim.store(GLOBAL_TIER).cluster)
    const { signal } = new AbortController()
    const prefixes = [subjectKey(SUBJECT), keyspacePrefix(KEYSPACE)]
    for await (const event of store.watch({ fromRevision: revision(1), prefixes, signal })) {
      if (event.kind === 'compacted') throw new Error('assertion: the rollouts were compacted before they were read')
      if (event.kind !== 'changes') continue
      for (const { key, value, modRevision } of event.changes) {
        if (key !== subjectKey(SUBJECT)) this.#rangeChanged(key, value && decodeRange(value))
        else if (value !== undefined) this.#committed(subjectCodec.decode(value), String(modRevision))
      }
    }
  }

  #rangeChanged(key: string, range: RangeDescriptor | undefined): void {
    if (isRollingOut(this.#record) && range?.generation !== this.#ranges.get(key)?.generation)
      this.counts.rangeChangesInRollouts += 1
    if (range === undefined) this.#ranges.delete(key)
    else this.#ranges.set(key, range)
  }

  #committed(record: SubjectRecord, rev: string): void {
    const before = this.#record
    this.#record = record
    const { operation: op, active, without } = record
    const { number: version, digest } = active
    for (const node of this.#sim.disks.keys()) this.look(node)
    if (record.state === 'halted' && before?.state !== 'halted') this.counts.halts += 1
    if (record.stage === 'revert' && before?.stage !== 'revert') this.counts.rollbacks += 1
    if (digest !== (before?.active.digest ?? '')) {
      this.counts.gates += 1
      const ranges = [...this.#ranges.values()].toSorted((a, b) => (a.start < b.start ? -1 : 1))
      this.#recorder.record({
        kind: 'schema.gate',
        version,
        digest,
        pieces: ranges.flatMap((range) => this.#piecesOf(range)),
      })
    }
    const running = isRollingOut(record)
    this.#recorder.record({
      kind: 'schema.state',
      rev,
      keyspace: KEYSPACE,
      op,
      running,
      active: version,
      digest,
      without,
    })
  }

  #piecesOf(range: RangeDescriptor): SchemaGateEvent['pieces'] {
    if (!rangeIsOpen(range)) return [{ start: formatKey(range.start), end: formatKey(range.end), leader: '' }]
    const { cluster } = this.#sim.store(range.owner)
    const stored = cluster.history.at(pageKey(range.rangeId), cluster.revision)
    if (stored === undefined) return []
    const page = decodePage(stored.value)
    return page.shards.map((shard, at) => ({
      start: formatKey(shard.start),
      end: formatKey(shardEnd(page, at)),
      leader: shard.status === 'assigned' ? shard.leader : '',
      replicas: shard.replicas,
    }))
  }
}
