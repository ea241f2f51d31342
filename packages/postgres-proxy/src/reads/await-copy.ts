import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import { statement } from '../server-connection.ts'
import type { Row } from '../server-connection.ts'
import type { Line } from '../session/line.ts'
import { askOwn, beginOwn, COMMIT } from '../session/own-queries.ts'
import { stateQuestion } from '../session/session-state.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { COPY_EVERY_MS, SAFE_SHARE } from './copy-watch.ts'
import type { CopyView } from './copy-watch.ts'

const ASK = statement(COPY_LEASE.receiptSql, [])

/** Whether a look has found a commit in the copy. @param receipt the answer to `COPY_LEASE.receiptSql` after it */
const hasCommit = (view: CopyView, atMs: number, [node = '', lsn]: Row): boolean =>
  view.currentAtMs >= atMs || (view.completeAtMs >= view.lookedAtMs && (view.receipts[node] ?? 0) >= Number(lsn))

/**
 * After a commit of tenant rows in another database than the reading one. When it returns, no session of this region reads
 * under a copy lease without that commit, unless its role allows older rows. See `COPY_LEASE`.
 *
 * @param allowsOld this session does, so it needs the commit there even if nobody else reads
 * @returns whether the reading database is known to have the commit
 */
export async function awaitCopy(line: Line, allowsOld: boolean): Promise<boolean> {
  const { destinations, upstream } = line
  const atMs = systemClock.nowMs()
  const endMs = atMs + COPY_LEASE.ageMs / SAFE_SHARE
  let receipt: Row | undefined
  for (;;) {
    const { copy } = destinations.watch(destinations.reading.address ?? line.server.address, upstream.options.login)
    const { view } = copy
    if (view !== undefined && view.lookedAtMs >= atMs) {
      if (!view.isOn || hasCommit(view, atMs, receipt ?? [])) return true
      if (view.isUnread && !(allowsOld && view.state === 'complete')) return false
    }
    const leftMs = endMs - systemClock.nowMs()
    if (leftMs <= 0) return false
    // A copy that is not complete needs no receipt, which costs a round trip.
    if (receipt === undefined && view?.isOn === true && view.state === 'complete') receipt = await askReceipt(line)
    else await copy.next('writer', atMs, Math.min(leftMs, COPY_EVERY_MS), line.ended.signal)
    line.ended.signal.throwIfAborted()
  }
}

/** The commit stands, whatever becomes of this question. */
async function askReceipt(line: Line): Promise<Row> {
  const { server, tenancy } = line
  // Its way back then needs no further round trip.
  const more = tenancy.isVisiting ? stateQuestion(line.watch, line.destinations.typeLists, server) : []
  const messages = [...beginOwn(server), ASK, COMMIT, ...more]
  try {
    const [receipt = [], ...state] = await line.step((signal) =>
      askOwn(server, signal, () => server.ask(messages, signal)),
    )
    if (more.length > 0) line.upstream.noteState(state)
    return receipt
  } catch (error) {
    if (!(error instanceof SqlError))
      line.stop ??= new SqlError(
        SQLSTATE.connectionFailure,
        `the connection to the database at ${server.address} was lost`,
      )
    return []
  }
}
