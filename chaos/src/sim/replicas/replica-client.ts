import { valueMark } from '@meridian/history'
import type { RequestInvokedEvent } from '@meridian/history'
import { fromWireToken, toWireToken } from '@meridian/protocol'
import type { Item } from '@meridian/protocol'
import { formatToken } from '@meridian/topology'
import type { NodeId, Token } from '@meridian/topology'
import { KEYSPACE } from '../cluster/plan.ts'
import type { SimRandom } from '../kernel/random.ts'
import type { SimRecorder } from '../record/sim-recorder.ts'
import { SHARD } from './controller.ts'
import type { DataAnswer, DataCall } from './replica-node.ts'

export interface ReplicaClientOptions {
  readonly session: string
  readonly after: (ms: number, run: () => void) => void
  readonly random: SimRandom
  readonly recorder: SimRecorder
  /** Where to send the request: mostly by the newest record, sometimes by an old one or to a wrong node. */
  readonly route: () => { readonly node: NodeId; readonly token: Token }
  readonly anyNode: () => NodeId
  readonly ask: (to: NodeId, call: DataCall, answered: (outcome: DataAnswer, atNs: number) => void) => void
  /** Longest pause between two operations. */
  readonly pauseMsMax: number
  /** How long one attempt waits for its answer. */
  readonly timeoutMs: () => number
  /** Share of the reads that are lease reads. */
  readonly leaseReads: number
  /** Share of the operations that are stale reads from any node. */
  readonly staleReads: number
  readonly failsUnknown: boolean
}

const ATTEMPTS_MAX = 8
export const KEYS = ['k0', 'k1', 'k2', 'k3'] as const

/**
 * One session with one operation at a time. It retries under the same sequences until it gets an answer or gives up
 * with "unknown".
 */
export class ReplicaClient {
  readonly counts = { ok: 0, failed: 0, unknown: 0, reads: 0, leaseReads: 0, staleReads: 0, refusals: 0, duplicates: 0 }
  /** `shard session/sequence index token` of each write that was answered as newly applied. */
  readonly answeredAt = new Set<string>()
  readonly #options: ReplicaClientOptions
  #requests = 0
  #stopped = false
  /** True when the last operation has ended after `stop`. */
  idle = false

  constructor(options: ReplicaClientOptions) {
    this.#options = options
    this.#next()
  }

  stop(): void {
    this.#stopped = true
  }

  #next(): void {
    const { after, random, staleReads } = this.#options
    this.idle = this.#stopped
    if (this.idle) return
    after(random.next() * this.#options.pauseMsMax, () => {
      if (staleReads > 0 && random.chance(staleReads)) this.#read('stale')
      else if (random.chance(0.6)) this.#write()
      else this.#read(random.chance(this.#options.leaseReads) ? 'lease' : 'quorum')
    })
  }

  #write(): void {
    const { after, random, session, recorder, failsUnknown } = this.#options
    const firstKey = random.int(KEYS.length)
    const items = Array.from({ length: 1 + random.int(3) }, (_, at): Item => {
      const sequence = BigInt((this.#requests += 1))
      const key = KEYS[(firstKey + at) % KEYS.length] ?? ''
      const value = random.chance(0.1) ? undefined : Buffer.from(`${session}.${sequence}`)
      const mark = value === undefined ? '' : valueMark(value)
      this.#invoked(String(sequence), { f: 'write', mode: '', key, value: mark })
      return { sequence, key: Buffer.from(key), value }
    })
    const end = (kind: 'req.fail' | 'req.info', code: string): void => {
      this.counts[kind === 'req.fail' ? 'failed' : 'unknown'] += 1
      for (const { sequence } of items) recorder.record({ kind, client: session, cseq: String(sequence), code })
      this.#next()
    }
    let unknown = false
    const attempt = (left: number): void => {
      if (left === 0) return end(unknown ? 'req.info' : 'req.fail', 'NO_ATTEMPT_LEFT')
      const { node, token } = this.#options.route()
      const request = { shardId: SHARD, token: toWireToken(token), session, items }
      this.#ask(node, { method: 'DataService/Write', request }, (outcome) => {
        if (outcome?.$case === 'results' && 'items' in outcome.value) {
          const results = outcome.value.items
          if (results.some(({ code }) => code !== '')) return end('req.info', 'PARTLY_REFUSED')
          const under = formatToken(fromWireToken(outcome.value.token))
          for (const { sequence, index, duplicate } of results) {
            const idx = String(index)
            if (duplicate) this.counts.duplicates += 1
            else this.answeredAt.add(`${SHARD} ${session}/${sequence} ${idx} ${under}`)
            const answer = { value: '', idx, token: under, duplicate }
            recorder.record({ kind: 'req.ok', client: session, cseq: String(sequence), ...answer })
          }
          this.counts.ok += 1
          return this.#next()
        }
        if (outcome?.$case === 'refusal') this.counts.refusals += 1
        else if (!failsUnknown) unknown = true
        after(10 + random.next() * 30, () => attempt(left - 1))
      })
    }
    attempt(1 + random.int(ATTEMPTS_MAX))
  }

  #read(mode: 'quorum' | 'lease' | 'stale'): void {
    const { random, session, recorder } = this.#options
    const key = random.pick(KEYS)
    const cseq = String((this.#requests += 1))
    this.#invoked(cseq, { f: 'read', mode, key, value: '' })
    const { node, token } = this.#options.route()
    const maxStalenessMs = mode === 'stale' ? BigInt(20 + random.int(300)) : 0n
    const request = { shardId: SHARD, token: toWireToken(token), keys: [Buffer.from(key)], mode, maxStalenessMs }
    const to = mode === 'stale' ? this.#options.anyNode() : node
    this.#ask(to, { method: 'DataService/Read', request }, (outcome, atNs) => {
      if (outcome?.$case === 'results' && 'values' in outcome.value) {
        const { values, index, stalenessMs } = outcome.value
        const found = values[0]?.value
        const answer = { value: found === undefined ? '' : valueMark(found), idx: String(index), duplicate: false }
        const asOf = mode === 'stale' ? { asOf: atNs - Number(stalenessMs) * 1e6 } : {}
        const under = formatToken(fromWireToken(outcome.value.token))
        recorder.record({ kind: 'req.ok', client: session, cseq, ...answer, token: under, ...asOf })
        this.counts[mode === 'stale' ? 'staleReads' : 'reads'] += 1
        if (mode === 'lease') this.counts.leaseReads += 1
      } else recorder.record({ kind: 'req.fail', client: session, cseq, code: 'REFUSED' })
      this.#next()
    })
  }

  #invoked(cseq: string, { key, ...what }: Pick<RequestInvokedEvent, 'f' | 'mode' | 'key' | 'value'>): void {
    const { session: client, recorder } = this.#options
    const register = { tier: 'data', shard: SHARD, key: `${KEYSPACE}/${key}`, expected: '', op: '' } as const
    recorder.record({ kind: 'req.inv', client, cseq, ...register, ...what })
  }

  /** One attempt. Undefined if no answer arrived in time. */
  #ask(to: NodeId, call: DataCall, done: (outcome: DataAnswer, atNs: number) => void): void {
    let open = true
    const close = (outcome: DataAnswer, atNs: number): void => {
      if (!open) return
      open = false
      done(outcome, atNs)
    }
    this.#options.ask(to, call, close)
    this.#options.after(this.#options.timeoutMs(), () => close(undefined, 0))
  }
}
