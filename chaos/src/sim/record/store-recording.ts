import { decodeRegionLease, REGION_LEASE_PREFIX } from '@meridian/global'
import type { RegionLeaseRecord } from '@meridian/global'
import { GLOBAL_TIER, UNLISTED } from '@meridian/history'
import type { HistoryEntry, Holding } from '@meridian/history'
import type { RenewNodeRequest } from '@meridian/protocol'
import type { StoreRecord, Txn, TxnOutcome } from '@meridian/store'
import { decodeNode, getOrInsert, INCARNATION_KEY, NODE_PREFIX, RENEWALS_KEY, SETTINGS_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import type { Life } from '../kernel/process.ts'
import type { StoreTap } from '../store/sim-store.ts'
import { renewalsIn } from './renewals-text.ts'
import type { SimRecorder } from './sim-recorder.ts'

/** Where a region stores its moratorium promises. */
const PROMISE_PREFIX = '/promise/'
/** Key of the outcome of one step of a transfer. */
const STEP = /^\/op\/step:([0-9a-f]+):(\d+)$/
const ELECTION = /^\/elect\/([^/]+)\//
/** Stores that have not lost data yet. */
const FIRST_INCARNATION = '1'

interface Observed {
  readonly counter: string
  readonly under: string
}

/**
 * Records renewals, takeovers, commits of controllers and stamps. The source is the requests to the stores, not reports
 * of the processes.
 */
export class StoreRecording implements StoreTap {
  readonly #recorder: SimRecorder
  readonly #settingsAt: (revision: Revision) => StoreRecord | undefined
  /** The last observation, by life and holding. */
  readonly #seen = new WeakMap<Life, Map<Holding, Observed>>()
  readonly #listsAllNodes: boolean
  readonly #sentAt = new WeakMap<Txn, number>()
  readonly #incarnations = new Map<string, string>()
  /** The processes that have refused a call of each life. */
  readonly #refusers = new WeakMap<Life, Set<Holding>>()
  readonly #forgoneAt = new Map<Holding, number>()
  readonly counts = { takes: 0, surrenders: 0, regionTakes: 0, promises: 0, refusedCommits: 0 }

  /**
   * @param settingsAt the stored settings as of a revision of G
   * @param listsAllNodes whether the records of renewals always have the counter of every node
   */
  constructor(
    recorder: SimRecorder,
    settingsAt: (revision: Revision) => StoreRecord | undefined,
    listsAllNodes: boolean,
  ) {
    this.#recorder = recorder
    this.#listsAllNodes = listsAllNodes
    this.#settingsAt = settingsAt
  }

  refused(caller: Life, server: string): void {
    getOrInsert(this.#refusers, caller, () => new Set()).add(`node:${server}`)
  }

  /** A renewal has reached a server. */
  renewing({ nodeId, forgoesLease }: RenewNodeRequest): void {
    if (forgoesLease === true) this.#forgoneAt.set(`node:${nodeId}`, this.#recorder.nowNs())
  }

  sent(_: Life, txn: Txn): void {
    this.#sentAt.set(txn, this.#recorder.nowNs())
  }

  answered(life: Life, store: string, txn: Txn, outcome: TxnOutcome, sentLocalMs: number): void {
    if (!outcome.committed) return
    const rev = String(outcome.revision)
    const localMs = life.clock.nowMs()
    for (const operation of txn.operations) {
      if (operation.kind !== 'put') continue
      const { key, value } = operation
      if (store === GLOBAL_TIER && key.startsWith(REGION_LEASE_PREFIX)) {
        const renewal = renewalOf(life, key, value)
        const { region } = life.process
        if (renewal !== undefined) {
          const leaseMs = this.#grantedMs(txn)
          // Records only answered renewals. A renewal without an answer is sent again with the same number.
          this.#recorder.by(life, { kind: 'rl.renew', region, ...counted(renewal), sentLocalMs })
          this.#recorder.by(life, { kind: 'rl.ack', region, ...counted(renewal), sentLocalMs, localMs, leaseMs, rev })
        } else this.#regionTaken(life, key, decodeRegionLease(value), sentLocalMs, rev, this.#sentAt.get(txn))
      }
      if (store !== GLOBAL_TIER && key.startsWith(PROMISE_PREFIX)) this.counts.promises += 1
      if (store !== GLOBAL_TIER && key.startsWith(NODE_PREFIX)) this.#nodeWritten(life, txn, value, sentLocalMs, rev)
    }
  }

  read(life: Life, store: string, key: string, record: StoreRecord | undefined): void {
    if (record === undefined || life.process.kind !== 'server') return
    if (store === GLOBAL_TIER && key.startsWith(REGION_LEASE_PREFIX)) {
      const region = key.slice(REGION_LEASE_PREFIX.length)
      const { term, counter } = decodeRegionLease(record.value)
      this.#observed(life, `region:${region}`, String(counter), String(term))
    }
    if (store !== GLOBAL_TIER && key === RENEWALS_KEY) {
      for (const [node, count] of renewalsIn(record.value))
        this.#observed(life, `node:${node}`, count.counter, count.nodeEpoch)
    }
  }

  /** Recorded by the store itself, whether or not the answer arrives. */
  decided(store: string, txn: Txn, outcome: TxnOutcome): void {
    const begun = txn.operations.find(({ kind, key }) => kind === 'put' && key === INCARNATION_KEY)
    if (outcome.committed && begun?.kind === 'put') this.#incarnations.set(store, Buffer.from(begun.value).toString())
    const inc = this.#incarnations.get(store) ?? FIRST_INCARNATION
    const [, op = '', opSeq = ''] = txn.operations.flatMap(({ key }) => STEP.exec(key) ?? [])
    for (const guard of txn.guards) {
      const role = guard.kind === 'create-revision' ? ELECTION.exec(guard.key)?.[1] : undefined
      // A new candidate compares that its key does not exist yet, so it is not the leader.
      if (role === undefined || guard.kind !== 'create-revision' || guard.equals === 0n) continue
      // A process that withdraws, or deletes keys of its earlier lives, is not the leader either. Such a transaction
      // changes only election keys.
      if (txn.operations.every(({ key }) => ELECTION.test(key))) continue
      if (!outcome.committed) this.counts.refusedCommits += 1
      const entry: HistoryEntry = {
        kind: 'ctl.act',
        tier: store,
        role,
        elect: String(guard.equals),
        op,
        opSeq,
        effect: 'commit',
        target: txn.operations.map(({ key }) => key).join(' '),
        result: '',
        outcome: outcome.committed ? 'accepted' : 'refused',
        inc: outcome.committed ? inc : '',
        rev: outcome.committed ? String(outcome.revision) : '',
      }
      this.#recorder.record(entry)
    }
  }

  /** The lease length in the settings that the renewal compared. The region server uses the same value. */
  #grantedMs({ guards }: Txn): number {
    const guard = guards.find((each) => each.kind === 'mod-revision' && each.key === SETTINGS_KEY)
    const settings = guard?.kind === 'mod-revision' ? this.#settingsAt(guard.equals) : undefined
    if (settings === undefined) throw new Error('assertion: a region lease renewed without settings')
    return (JSON.parse(Buffer.from(settings.value).toString()) as { readonly regionLeaseMs: number }).regionLeaseMs
  }

  #observed(life: Life, what: Holding, counter: string, under: string): void {
    const seen = this.#seen.get(life) ?? new Map<Holding, Observed>()
    this.#seen.set(life, seen)
    const before = seen.get(what)
    if (before?.counter === counter && before.under === under) return
    seen.set(what, { counter, under })
    const localMs = life.clock.nowMs()
    this.#recorder.by(life, { kind: 'take.observe', who: life.process.name, what, counter, localMs })
  }

  /** Another region wrote the region's lease: it was taken over. */
  #regionTaken(
    life: Life,
    key: string,
    record: RegionLeaseRecord,
    sentLocalMs: number,
    rev: string,
    sentAt: number | undefined,
  ): void {
    const what: Holding = `region:${key.slice(REGION_LEASE_PREFIX.length)}`
    if (record.status !== 'silent') return
    this.counts.regionTakes += 1
    this.#taken(life, what, String(record.term - 1n), String(record.counter), sentLocalMs, rev, sentAt)
  }

  #nodeWritten(life: Life, { guards }: Txn, value: Uint8Array, sentLocalMs: number, rev: string): void {
    const node = decodeNode(value)
    // With a time or a lost disk, the record was only amended: the life had ended before.
    if (node.status !== 'down' || node.downSinceMs !== undefined || node.diskLost === true) return
    const what: Holding = `node:${node.nodeId}`
    const under = String(node.nodeEpoch - 1n)
    // Only a controller declares nodes dead. Without its election key, a server ended the life at the node's request.
    if (!guards.some(({ key }) => ELECTION.test(key))) {
      this.counts.surrenders += 1
      this.#taken(life, what, under, '', sentLocalMs, rev)
      return
    }
    this.counts.takes += 1
    const seen = this.#seen.get(life)?.get(what)
    // A life without renewals has no row; its counter has been 0 since the first observation.
    this.#taken(life, what, under, this.#listsAllNodes ? (seen?.counter ?? '0') : UNLISTED, sentLocalMs, rev)
  }

  #taken(
    life: Life,
    what: Holding,
    under: string,
    counter: string,
    localMs: number,
    rev: string,
    sentAt?: number,
  ): void {
    const who = life.process.name
    const forgoneAt = this.#refusers.get(life)?.has(what) === true ? this.#forgoneAt.get(what) : undefined
    const entry = {
      kind: 'take.commit',
      who,
      what,
      under,
      counter,
      localMs,
      ...(sentAt !== undefined && { sentAt }),
      ...(forgoneAt !== undefined && { forgoneAt }),
      forced: false,
      approvals: [],
      rev,
    } as const
    this.#recorder.by(life, entry)
  }
}

const counted = ({ term, counter }: RegionLeaseRecord) => ({ term: String(term), counter: String(counter) })

/** A put that renews the region's own lease. */
function renewalOf(life: Life, key: string, value: Uint8Array): RegionLeaseRecord | undefined {
  if (key !== REGION_LEASE_PREFIX + life.process.region) return undefined
  const record = decodeRegionLease(value)
  return record.status === 'live' ? record : undefined
}
