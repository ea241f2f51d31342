import type { Clock, Logger } from '@meridian/loop'
import { EndlessLeaseServiceDefinition, fromWireSpan } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, ClientOf } from '@meridian/rpc'
import { compareEnds, rangesOverlap } from '@meridian/topology'
import type { KeyRange, NodeEpoch, NodeId } from '@meridian/topology'
import { RegionApi } from './region-api.ts'

const ASK_EVERY_MS = 1_000
const ANSWER_MS_MAX = 5_000

const isSame = (a: readonly KeyRange[], b: readonly KeyRange[]): boolean =>
  a.length === b.length && a.every(({ start, end }, at) => start === b[at]?.start && end === b[at].end)

const overlapOf = (a: KeyRange, b: KeyRange): KeyRange => ({
  start: a.start > b.start ? a.start : b.start,
  end: compareEnds(a.end, b.end) < 0 ? a.end : b.end,
})

/**
 * The keys that the global tier keeps from takeovers, whichever request of the node is still on its way. The node may make
 * their lease endless while it has an ordinary one, which proves that they were not taken over before.
 * All lists are sorted, and their neighbours are joined.
 */
export class EndlessKeys {
  #keys: readonly KeyRange[] = []

  has(keys: KeyRange): boolean {
    return this.#keys.some(({ start, end }) => start <= keys.start && compareEnds(end, keys.end) >= 0)
  }

  /** @param keys that this run has just recorded, or to which an earlier run has given an endless lease */
  grant(keys: readonly KeyRange[]): void {
    this.#keys = keys
  }

  /**
   * Gives up the keys that are not wanted. Reading a record grants nothing, because a late request may still change it.
   *
   * @returns whether `wanted` has to be recorded
   */
  narrow(wanted: readonly KeyRange[], recorded: readonly KeyRange[]): boolean {
    if (isSame(wanted, this.#keys)) return !isSame(wanted, recorded)
    this.#keys = this.#keys.flatMap((own) =>
      wanted.filter((it) => rangesOverlap(it, own)).map((it) => overlapOf(it, own)),
    )
    return true
  }
}

interface RecordOptions {
  readonly nodeId: NodeId
  readonly epoch: () => NodeEpoch
  readonly keyspace: string
  readonly pool: ChannelPool
  readonly servers: readonly string[]
  /** Writes the leases into the fence. False: it still has an endless one for keys that were given up. */
  readonly shorten: () => Promise<boolean>
  readonly clock: Clock
  readonly log: Logger
}

/** Keeps the record and `keys` equal to the region's ranges without a standby, until the signal aborts. */
export async function recordEndlessKeys(keys: EndlessKeys, options: RecordOptions, signal: AbortSignal): Promise<void> {
  const { nodeId, epoch, keyspace, pool, servers, shorten, clock, log } = options
  const api = new RegionApi(pool, servers).spreadFor(nodeId)
  const client = (): ClientOf<typeof EndlessLeaseServiceDefinition> =>
    clientOf(EndlessLeaseServiceDefinition, pool.channel(api.address))
  const call = { timeoutMs: ANSWER_MS_MAX, signal }
  const poll = { ...call, isPeriodic: true }
  for (; ; await clock.sleep(ASK_EVERY_MS, signal)) {
    try {
      const { wanted, recorded, revision } = await api.ask(() => client().getEndlessKeys({ nodeId, keyspace }, poll))
      if (!keys.narrow(wanted.map(fromWireSpan), recorded.map(fromWireSpan)) || !(await shorten())) continue
      await api.ask(() => client().setEndlessKeys({ nodeId, nodeEpoch: epoch(), keys: wanted, revision }, call))
      keys.grant(wanted.map(fromWireSpan))
      log.info({ spans: wanted.length }, 'endless leases recorded')
    } catch (error) {
      signal.throwIfAborted()
      log.debug({ err: error }, 'endless leases not recorded yet')
    }
  }
}
