import { StreamPublisher } from '@meridian/feed'
import type { StreamPublisherOptions } from '@meridian/feed'
import { withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { Proof, ProvenStore } from '../start/proven-store.ts'
import type { TierStream } from './tier-stream.ts'

/** How often the publisher proves that it has seen everything. */
const HEAD_EVERY_MS = 1000
/** Lets another loop that reads once a second begin its read first, ms. */
const SLACK_MS = 20

export interface PublishedTier {
  readonly tier: TierStream
  readonly store: ProvenStore
}

/**
 * Publishes until `signal` aborts. Only the leader of the region publishes, but a second publisher does no harm: the
 * same history gives the same messages.
 */
export async function publish(
  tiers: readonly PublishedTier[],
  sender: Omit<StreamPublisherOptions, 'stream' | 'incarnation'>,
  signal: AbortSignal,
): Promise<void> {
  await Promise.all(
    tiers.map(async ({ tier, store }) => {
      const { stream, incarnation } = tier
      await using publisher = new StreamPublisher({ ...sender, stream, incarnation })
      tier.publishBy(publisher)
      await knowHead(publisher, tier, store, sender.clock, signal)
      tier.publishNoMore()
    }),
  )
}

/**
 * The publisher has seen everything when the watch has delivered the revision of a linearizable read or of a commit. It reads
 * only if no other request of this server has brought such a revision.
 */
async function knowHead(
  publisher: StreamPublisher,
  tier: TierStream,
  store: ProvenStore,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  // A commit that has waited for a slow disk proves too little: a read would be faster.
  const leftMs = ({ askedMs, answeredMs }: Proof): number =>
    Math.min(answeredMs, askedMs + HEAD_EVERY_MS / 2) + HEAD_EVERY_MS - clock.nowMs()
  while (!signal.aborted) {
    const [recent] = [store.lastRead ?? [], store.lastWrite ?? []]
      .flat()
      .filter((each) => leftMs(each) > 0 && each.revision <= tier.revision)
      .toSorted((a, b) => b.askedMs - a.askedMs)
    const proof = recent ?? (await newProof(tier, store, clock, signal))
    if (proof !== undefined) publisher.headKnown(proof.askedMs)
    const pauseMs = recent === undefined ? HEAD_EVERY_MS : Math.max(0, Math.ceil(leftMs(recent)))
    await clock.sleep(pauseMs + SLACK_MS, signal).catch(() => {})
  }
}

/** Undefined if the tier has no quorum, or if its watch hangs. The lag in the beacons then grows and tells the followers. */
async function newProof(
  tier: TierStream,
  store: ProvenStore,
  clock: Clock,
  signal: AbortSignal,
): Promise<Proof | undefined> {
  try {
    const proof = await store.prove(signal)
    if (proof !== undefined)
      await withTimeLimit(clock, HEAD_EVERY_MS * 5, (late) => tier.waitFor(proof.revision, late), signal)
    return proof
  } catch {
    return undefined
  }
}
