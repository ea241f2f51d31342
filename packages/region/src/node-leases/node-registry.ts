import { unchanged } from '@meridian/store'
import type { StampedWriter, Store, StoreRecord } from '@meridian/store'
import {
  decodeIncarnation,
  decodeNode,
  encodeNode,
  INCARNATION_KEY,
  isMeridianError,
  MeridianError,
  nodeComplaint,
  nodeEpoch,
  nodeEpochFloor,
  nodeKey,
  poolText,
} from '@meridian/topology'
import type {
  NodeEpoch,
  NodeId,
  NodeLabels,
  NodeRecord,
  RegionId,
  Revision,
  ReportedRelease,
  ZoneId,
} from '@meridian/topology'
import { RegionLimits } from '../region-timing.ts'
import { CommitBatcher } from './commit-batcher.ts'
import type { RegionView } from '../region-view.ts'

export interface Registration {
  readonly nodeId: NodeId
  readonly zone: ZoneId
  readonly labels?: NodeLabels
  /** `host:port` that clients and replicas dial. */
  readonly address: string
  readonly offer?: Pick<NodeRecord, 'pool' | 'abilities' | 'peers' | 'clientAddress'>
  readonly capacity: number
  /** The epoch stored with the node's log; 0 for a disk that never had one. */
  readonly previousEpoch: NodeEpoch
  /**
   * Each start of the process chooses a new value, and its retries repeat it. Empty: every call is a new registration.
   */
  readonly attempt: string
  /** This process chose `attempt`, and did not read it from its disk. */
  readonly isOwnAttempt?: boolean
  /** Absent if the node did not send it. */
  readonly release?: ReportedRelease
  readonly schemas?: NodeRecord['schemas']
}

export interface NodeRegistryOptions {
  readonly region: RegionId
  readonly store: Store
  readonly view: Pick<RegionView, 'nodes' | 'waitFor'>
  readonly writer: StampedWriter
}

/** A decision, and what its transaction must compare. */
interface Basis {
  readonly decided: RegistrationDecision
  /** Of the node's record. Undefined: there is none. */
  readonly modRevision: Revision | undefined
  readonly incarnation: Uint8Array
}

const floorOf = ({ value }: StoreRecord): bigint => nodeEpochFloor(decodeIncarnation(value))

export const ATTEMPT_CHARS_MAX = 64

/**
 * Hands out node epochs. Any server of the region may do it, because the transaction compares the record that the
 * decision was based on.
 *
 * An epoch is handed out once (R2). If a node's disk was restored from an old state, or cloned, the node presents an
 * old epoch and is refused. The node itself must ensure that only one process at a time opens a disk. A new life ends
 * all leaderships of the old life.
 */
export class NodeRegistry {
  readonly #options: NodeRegistryOptions
  readonly #commits: CommitBatcher
  /** The last read of the store's incarnation. */
  #incarnation: Promise<StoreRecord | undefined> | undefined
  #running = 0

  constructor(options: NodeRegistryOptions) {
    this.#options = options
    this.#commits = new CommitBatcher(options.writer)
  }

  /**
   * @throws MeridianError NODE_ID_TAKEN, NODE_DECOMMISSIONED, INVALID_ARGUMENT, UNAVAILABLE, OUTCOME_UNKNOWN,
   *   CLOCK_OFFSET, OVERLOADED
   */
  async register(registration: Registration, signal: AbortSignal): Promise<NodeEpoch> {
    // In a longer line, nodes would give up before their answer, and the server would work for nobody.
    // A node whose answer was lost comes first, because its silence counts already.
    const known = this.#options.view.nodes.get(registration.nodeId)?.node
    const isWaitedFor = known?.status === 'up' && known.nodeEpoch > registration.previousEpoch
    if (this.#running >= RegionLimits.registrationsMax * (isWaitedFor ? 2 : 1))
      throw new MeridianError('OVERLOADED', `${this.#running} nodes are registering already.`)
    this.#running += 1
    try {
      return await this.#register(registration, signal)
    } finally {
      this.#running -= 1
    }
  }

  async #register(registration: Registration, signal: AbortSignal): Promise<NodeEpoch> {
    const { nodeId: id, attempt } = registration
    if (!/^[A-Za-z0-9._:-]{0,64}$/.test(attempt)) {
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `an attempt id has at most ${ATTEMPT_CHARS_MAX} characters: letters, digits, ._:-`,
      )
    }
    // The first attempt reads nothing: thousands of nodes may start at once. If the view is old, its commit is refused.
    for (let tries = 0; tries <= RegionLimits.registerAttemptsMax; tries += 1) {
      const known = tries === 0 ? await this.#guess(registration) : await this.#read(registration, signal)
      if (known === undefined) continue
      const { decided, modRevision, incarnation } = known
      if (decided.kind === 'repeated') return decided.nodeEpoch
      const { node } = decided
      const complaint = nodeComplaint(node)
      if (complaint !== undefined) throw new MeridianError('INVALID_ARGUMENT', `node ${id}: ${complaint}`)
      try {
        const committed = await this.#commits.commit(
          {
            // The attempt is written only together with the node, so it needs no guard of its own.
            guards: [
              { kind: 'mod-revision', key: nodeKey(id), equals: modRevision ?? (0n as Revision) },
              { kind: 'value-equals', key: INCARNATION_KEY, value: incarnation },
            ],
            operations: [
              { kind: 'put', key: nodeKey(id), value: encodeNode(node) },
              { kind: 'put', key: attemptKey(id), value: Buffer.from(`${node.nodeEpoch} ${attempt}`) },
            ],
          },
          signal,
        )
        if (committed) return node.nodeEpoch
      } catch (error) {
        // With an attempt id, the next read shows whether the transaction was committed. Without one, nothing shows it.
        if (!isMeridianError(error, 'OUTCOME_UNKNOWN') || attempt === '') throw error
      }
    }
    throw new MeridianError(
      'UNAVAILABLE',
      `The record of node ${id} changed under ${RegionLimits.registerAttemptsMax} registrations.`,
    )
  }

  /** Decides by the view. Undefined unless the node may register: a refusal needs a read. */
  async #guess(registration: Registration): Promise<Basis | undefined> {
    const { region, store, view } = this.#options
    try {
      const held = await (this.#incarnation ??= store.get(INCARNATION_KEY))
      if (held === undefined) return undefined
      const stored = view.nodes.get(registration.nodeId)
      const decided = decideRegistration(region, registration, stored?.node, undefined, floorOf(held))
      return { decided, modRevision: stored?.modRevision, incarnation: held.value }
    } catch (error) {
      if (isMeridianError(error)) return undefined
      throw error
    }
  }

  /** Decides by linearizable reads. @throws as `register` */
  async #read(registration: Registration, signal: AbortSignal): Promise<Basis> {
    const { region, store } = this.#options
    const stored = await store.get(nodeKey(registration.nodeId), { signal })
    const last = await store.get(attemptKey(registration.nodeId), { signal })
    const held = await store.get(INCARNATION_KEY, { signal })
    if (held === undefined) throw new MeridianError('UNAVAILABLE', 'the regional store is empty')
    this.#incarnation = Promise.resolve(held)
    const [known, before] = [stored && decodeNode(stored.value), last && decodeAttempt(last)]
    const { previousEpoch } = registration
    if (stored !== undefined && previousEpoch !== lastHandedOut(known) && !isRepeated(registration, known, before))
      await this.#note(stored, previousEpoch === 0n ? { diskLost: true } : { refused: 'old-disk' }, signal)
    const decided = decideRegistration(region, registration, known, before, floorOf(held))
    return { decided, modRevision: stored?.modRevision, incarnation: held.value }
  }

  /** The highest `shortenedTo` of any node. A registration compares the node's own record, which keeps what it has reported. */
  budgetFloor(): bigint {
    const nodes = this.#options.view.nodes.values()
    return nodes.reduce((most, { node: { shortenedTo = 0n } }) => (shortenedTo > most ? shortenedTo : most), 0n)
  }

  /** Stores what this life of a node tells of itself. It tells that with each renewal, so a failure does no harm. */
  async noteTold(
    id: NodeId,
    life: NodeEpoch,
    told: Pick<NodeRecord, 'schemas' | 'shortenedTo'>,
    signal: AbortSignal,
  ): Promise<void> {
    const stored = this.#options.view.nodes.get(id)
    if (stored?.node.nodeEpoch !== life || stored.node.status !== 'up') return
    const guards = [unchanged(nodeKey(id), stored)]
    const operations = [{ kind: 'put' as const, key: nodeKey(id), value: encodeNode({ ...stored.node, ...told }) }]
    try {
      await this.#commits.commit({ guards, operations }, signal)
    } catch (error) {
      if (!isMeridianError(error)) throw error
    }
  }

  /** Notes that a node was refused for its version. @throws as `register` */
  async noteWrongVersion(id: NodeId, signal: AbortSignal): Promise<void> {
    const stored = await this.#options.store.get(nodeKey(id), { signal })
    if (stored !== undefined) await this.#note(stored, { refused: 'version' }, signal)
  }

  /**
   * Notes why a node that is down was refused, such as a lost disk (R22). One that is up may be another process with the same
   * id. If it is not, it is down when it tries again. The note ends if the node registers after all.
   */
  async #note(
    { key, value, modRevision }: StoreRecord,
    why: Pick<NodeRecord, 'diskLost' | 'refused'>,
    signal: AbortSignal,
  ): Promise<void> {
    const node = decodeNode(value)
    if (node.status === 'up' || node.diskLost === true) return
    // A mere explanation can wait for the next attempt, and must not delay the controller's note of the time.
    if (why.refused !== undefined && (why.refused === node.refused || node.downSinceMs === undefined)) return
    const guards = [{ kind: 'mod-revision' as const, key, equals: modRevision }]
    const operations = [{ kind: 'put' as const, key, value: encodeNode({ ...node, ...why }) }]
    await this.#options.writer.commit({ guards, operations }, undefined, signal)
  }

  /**
   * Ends a life at the request of its node, which has stopped leading and answering reads. So nobody waits for its
   * lease. Does nothing if this life is over.
   *
   * It also does nothing if no majority of the region's nodes would be left. Few shards could go on, and after a stop of
   * the whole region the first node to come back would lead them all.
   *
   * @throws MeridianError UNAVAILABLE, OUTCOME_UNKNOWN, CLOCK_OFFSET
   */
  async endLife(id: NodeId, life: NodeEpoch, signal: AbortSignal): Promise<void> {
    const { store, view, writer } = this.#options
    for (;;) {
      // A list from the store would be megabytes in a large region.
      await view.waitFor((await store.list(INCARNATION_KEY, { signal })).revision, signal)
      const nodes = [...view.nodes.values()].filter(({ node }) => node.duty !== 'decommissioned')
      const up = nodes.filter(({ node }) => node.status === 'up')
      const own = up.find(({ node }) => node.nodeId === id && node.nodeEpoch === life)
      const others = up.filter((each) => each !== own)
      if (own === undefined || 2 * others.length <= nodes.length) return
      // Nodes that stop at once must not count on each other.
      const guards = [own, ...others.slice(0, RegionLimits.nodesPerTxnMax)].map(
        ({ node, modRevision: equals }) => ({ kind: 'mod-revision', key: nodeKey(node.nodeId), equals }) as const,
      )
      const operations = [{ kind: 'put' as const, key: nodeKey(id), value: encodeNode(afterLife(own.node)) }]
      if ((await writer.commit({ guards, operations }, undefined, signal)).committed) return
    }
  }
}

/** The record of a node whose life is over. Its epoch rises, which ends all its leaderships. */
export function afterLife(node: NodeRecord): NodeRecord {
  return { ...node, nodeEpoch: nodeEpoch(node.nodeEpoch + 1n), status: 'down' }
}

/** The last registration of a node. The feed does not publish it, because only this file reads it. */
export const attemptKey = (id: NodeId): string => `/attempt/${id}`

export interface RegistrationAttempt {
  readonly nodeEpoch: NodeEpoch
  readonly attempt: string
}

export type RegistrationDecision =
  | { readonly kind: 'registered'; readonly node: NodeRecord }
  /** The same start of the process has registered before, and the answer was lost. */
  | { readonly kind: 'repeated'; readonly nodeEpoch: NodeEpoch }

/**
 * The decision about a registration, without effects. A node that this incarnation of E does not know may come from an
 * earlier incarnation, whose records were lost. Then any epoch up to `floor` is accepted, because all new epochs are
 * above `floor`.
 *
 * @throws MeridianError NODE_ID_TAKEN, NODE_DECOMMISSIONED
 */
export function decideRegistration(
  region: RegionId,
  registration: Registration,
  known: NodeRecord | undefined,
  last: RegistrationAttempt | undefined,
  floor = 0n,
): RegistrationDecision {
  const { nodeId: id, zone, labels, address, offer, capacity, previousEpoch, release, schemas } = registration
  if (known?.duty === 'decommissioned')
    throw new MeridianError('NODE_DECOMMISSIONED', `Node ${id} was decommissioned; its id is not given out again.`)
  if (known !== undefined && known.pool !== offer?.pool) {
    throw new MeridianError(
      'NODE_ID_TAKEN',
      `Node ${id} belongs to ${poolText(known)}, and cannot change to ${poolText(offer ?? {})}. Start it with another id.`,
    )
  }
  const handedOut = lastHandedOut(known)
  if (isRepeated(registration, known, last)) return { kind: 'repeated', nodeEpoch: nodeEpoch(handedOut) }
  if (known === undefined ? previousEpoch > floor : previousEpoch !== handedOut) {
    throw new MeridianError(
      'NODE_ID_TAKEN',
      `Node ${id} reports node epoch ${previousEpoch}, but the last one that it was given is ${handedOut}. ` +
        'Start it with its own disk, or decommission it and start one with another id.',
      { details: { presented: String(previousEpoch), last: String(handedOut) } },
    )
  }
  const next = nodeEpoch((known?.nodeEpoch ?? floor) + 1n)
  const duty = known?.duty ?? 'serving'
  return {
    kind: 'registered',
    node: {
      nodeId: id,
      region,
      zone,
      address,
      capacity,
      nodeEpoch: next,
      status: 'up',
      duty,
      ...release,
      ...offer,
      ...(labels && { labels }),
      ...(schemas && { schemas }),
      ...(known?.shortenedTo !== undefined && { shortenedTo: known.shortenedTo }),
    },
  }
}

/**
 * If the life of that attempt is over, an attempt from a disk proves nothing: the disk may be a copy from before that life. The process
 * that chose the attempt gets the epoch of that life. Its first renewal is refused, and it registers again.
 */
function isRepeated(
  { attempt, isOwnAttempt = false }: Registration,
  known: NodeRecord | undefined,
  last: RegistrationAttempt | undefined,
): boolean {
  const isLast = attempt !== '' && last?.attempt === attempt && last.nodeEpoch === lastHandedOut(known)
  return isLast && (known?.status === 'up' || isOwnAttempt)
}

/** When a life ends, the epoch rises by one, and this new epoch is not handed out. */
export function lastHandedOut(known: NodeRecord | undefined): bigint {
  if (known === undefined) return 0n
  return known.status === 'up' ? known.nodeEpoch : known.nodeEpoch - 1n
}

function decodeAttempt(record: StoreRecord): RegistrationAttempt {
  const match = /^([0-9]{1,19}) ([A-Za-z0-9._:-]{0,64})$/.exec(Buffer.from(record.value).toString())
  const [, life, attempt] = match ?? []
  if (life === undefined || attempt === undefined) throw new Error(`stored record ${record.key} cannot be decoded`)
  return { nodeEpoch: nodeEpoch(BigInt(life)), attempt }
}
