import type { RegionLeases } from '@meridian/agent/fence'

/** Limits of one shard replica. A node may use smaller ones. Simulations do, to reach the edge cases. */
export interface ReplicaBounds {
  /** Limit for the entries of one append, in bytes of keys and values. A single larger entry is sent alone. */
  readonly appendBytesMax: number
  readonly appendEntriesMax: number
  /** Limit for one append or one part of a state, if the replica moves to a node that has clients. They wait while it stores a part. */
  readonly pacedBytesMax: number
  /** Limit for the entries in one answer to a fetch, bytes. */
  readonly fetchBytesMax: number
  /**
   * Limit for entries that a leader has appended and not yet committed. Above it, writes are refused with OVERLOADED.
   */
  readonly uncommittedEntriesMax: number
  readonly uncommittedBytesMax: number
  /** Limit for quorum reads that wait for a round of confirmations. */
  readonly readsWaitingMax: number
  /** If a write is not committed after this time, the answer is "unknown". It may still be committed. */
  readonly writeMsMax: number
  /** If a quorum read is not confirmed after this time, it is refused. */
  readonly readMsMax: number
  /** Pause before the next attempt at a replica that did not answer. */
  readonly retryMs: number
  /** A confirmation is requested again after this time without an answer. */
  readonly confirmRetryMs: number
  /** Above this size, a leader trims the entries that every recently active replica and learner has. */
  readonly logEntriesMax: number
  readonly logBytesMax: number
  /**
   * Above this size, a leader trims without waiting. A replica that stays slower than the writers must then install the
   * state.
   */
  readonly logEntriesHeld: number
  readonly logBytesHeld: number
  /**
   * A leader does not wait for a replica or learner that has answered nothing for this long. It must be longer than
   * W_R. So if a region was taken over, its logs still have the entries that its standbys lack, and they can be
   * reported.
   */
  readonly silentMs: number
  /** Entries kept below the trim point, so that a replica that is slightly behind can still compare its log. */
  readonly logEntriesKept: number
  /** After so long as leader, it trims the writes to keys of other shards that its log has from before a cut. */
  readonly foreignKeptMs: number
  /**
   * Limit for one part of an installed state, in bytes of keys, values and sessions. A single larger item is sent
   * alone.
   */
  readonly installBytesMax: number
  /** A part is requested again after this time without an answer. */
  readonly installRetryMs: number
  /** An offered state is removed if nobody requests it for this long. */
  readonly offerMs: number
  /** Limit for the sequences that a session remembers, with their log index. */
  readonly sessionSequencesMax: number
  /** Limit for sessions with remembered sequences. For the others, only the highest sequence is kept. */
  readonly sessionWindowsMax: number
}

export const REPLICA_BOUNDS: ReplicaBounds = {
  appendBytesMax: 1024 * 1024,
  appendEntriesMax: 256,
  pacedBytesMax: 256 * 1024,
  fetchBytesMax: 1024 * 1024,
  uncommittedEntriesMax: 1024,
  uncommittedBytesMax: 64 * 1024 * 1024,
  readsWaitingMax: 4096,
  writeMsMax: 10_000,
  readMsMax: 2_000,
  retryMs: 100,
  confirmRetryMs: 200,
  logEntriesMax: 4096,
  // A trim stores all changed values in one commit. With 64 MiB, that stopped a node for longer than its lease.
  logBytesMax: 4 * 1024 * 1024,
  logEntriesHeld: 32_768,
  logBytesHeld: 256 * 1024 * 1024,
  silentMs: 30_000,
  logEntriesKept: 16,
  foreignKeptMs: 600_000,
  installBytesMax: 1024 * 1024,
  installRetryMs: 6_000,
  offerMs: 30_000,
  sessionSequencesMax: 4096,
  sessionWindowsMax: 1024,
}

/**
 * The limits of a node, which follow the region lease as the region grants it. The default of `silentMs` is for leases of 9 s. A
 * region renews after a third of its lease, so `longestMs` is about two thirds of it or more.
 */
export function boundsUnder(leases: Pick<RegionLeases, 'longestMs'>): ReplicaBounds {
  return {
    ...REPLICA_BOUNDS,
    get silentMs() {
      return Math.max(REPLICA_BOUNDS.silentMs, 3 * leases.longestMs)
    },
  }
}
