/** Time-outs of the calls that a node makes to its region. The lease time (L_N) comes from the region with each renewal. */
export const MEMBERSHIP_LIMITS = {
  renewEveryMs: 2_000,
  /** The same in a large region. It applies only if the node lease is long enough: see `renewalsPerLease`. */
  largeRenewEveryMs: 3_000,
  /** Minimum number of renewals per lease, so that two of them may be lost. */
  renewalsPerLease: 3,
  /** A node asks for a lease that it can rely on until so long after its last lease read. */
  readLeaseIdleMs: 10_000,
  confirmEveryMs: 2_000,
  /** A node asks at the latest when a confirmation has this much left. That is enough if two servers are silent. */
  confirmReserveMs: 3_500,
  /** If a leader needs a pair without a lease, it asks again after this time at the latest. */
  confirmRetryMs: 250,
  /** Mean pause between the attempts of a node to go back to its home server. */
  homeEveryMs: 30_000,
  regionCallMs: 1_500,
  /** Without an answer to a renewal for this long, the node asks the next server too. */
  askNextMs: 1_200,
  /** So long the answer to a renewal still counts. */
  renewalCallMs: 4_000,
  /** So long a node that is behind waits for a stream that has not opened. */
  streamOpenMs: 1_000,
  /** So long a node that is behind waits for a stream that has opened, but brings nothing. */
  streamSilentMs: 8_000,
  /** So long a node that reconnects to a large region waits for one server, and then stays with it. */
  reconnectCallMs: 10_000,
  /** How long a node that stops tries to tell its region. */
  endLifeMs: 3_000,
  retryDelayMsMin: 100,
  retryDelayMsMax: 2_000,
  /**
   * A refused registration does not succeed by itself. The node still retries, because an operator may correct the
   * cause.
   */
  registerRefusedDelayMs: 5_000,
  /**
   * A node does not renew its lease if an fsync takes longer, or if its event loop lags more. It would only look
   * healthy.
   */
  probeMsMax: 1_000,
  loopLagMsMax: 1_000,
} as const
