// PostgreSQL sends a commit to all subscribers as soon as it is on disk. But it shows the commit to its own sessions only when
// the synchronous standby has confirmed it. So while that standby is silent, another region's copy is ahead of the owner.
//
// A read that goes from that copy to the owner could then see a row go back to an earlier value. `routing/owner-read.ts` uses
// this file to wait until the owner shows those commits too.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { CommitProgress } from '@meridian/postgres'
import type { Ask } from './copy-watch.ts'

/**
 * The least time between two queries, ms. A statement that has `arrived` since the last query needs a new one, and gets it
 * soon. One that is still `waiting` after a query depends on the standby, so the query is repeated less often.
 */
const ASK_EVERY_MS = { arrived: 10, waiting: 50 }
const UNSETTLED_MAX = 256

/**
 * Whether the commits that were on disk at the `earlier` answer are visible at the `latest`. The proxy lacks the privilege to
 * tell a commit that waits for the standby from an open transaction. So it accepts either of two proofs: the standby has
 * confirmed the earlier LSN, or all transactions that were writing then have ended. Without a synchronous standby, it needs none.
 */
const isSettled = (earlier: CommitProgress, latest: CommitProgress): boolean =>
  !latest.isSynchronous ||
  (latest.confirmedLsn ?? 0) >= earlier.flushedLsn ||
  new Set(earlier.writers).isDisjointFrom(new Set(latest.writers))

/** Finds out up to which time the commits of one database are visible to its own sessions. */
export class VisibleCommits {
  readonly #ask: Ask
  /** Earlier answers whose commits are not yet known to be visible, oldest first. */
  #unsettled: readonly { readonly atMs: number; readonly progress: CommitProgress }[] = []
  #visibleAtMs = -Infinity
  #askedAtMs = -Infinity

  constructor(ask: Ask) {
    this.#ask = ask
  }

  /** Whether all commits that were on disk at `atMs` are known to be visible. If not, it asks the database. */
  check(atMs: number): boolean {
    if (this.#visibleAtMs >= atMs) return true
    const nowMs = systemClock.nowMs()
    if (nowMs - this.#askedAtMs >= ASK_EVERY_MS[this.#askedAtMs < atMs ? 'arrived' : 'waiting']) {
      this.#askedAtMs = nowMs
      this.#ask(COPY_LEASE.progressSql, ([json = ''], sentAtMs) =>
        this.#note(JSON.parse(json) as CommitProgress, sentAtMs),
      )
    }
    return false
  }

  #note(latest: CommitProgress, sentAtMs: number): void {
    const answers = [...this.#unsettled.slice(1 - UNSETTLED_MAX), { atMs: sentAtMs, progress: latest }]
    this.#visibleAtMs = answers.findLast(({ progress }) => isSettled(progress, latest))?.atMs ?? this.#visibleAtMs
    this.#unsettled = answers.filter(({ atMs }) => atMs > this.#visibleAtMs)
  }
}
