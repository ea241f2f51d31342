import { isMeridianError, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { transaction } from '../../db/connection.ts'
import { keysOf } from '../../db/key-sets.ts'
import { durably } from '../../stored/durably.ts'
import { APPLIED_MARKS, isReadBy, newId } from '../../stored/names.ts'
import { readOverview } from '../../stored/observe.ts'
import { dropSlot, stopSubscription } from '../../stored/remove-streams.ts'
import type { Mark, Position, StillCopy, Stream, StreamCopy } from '../../stored/state.ts'
import { copiesOn } from '../plan/copy-index.ts'
import type { Promotion } from '../plan/step.ts'
import type { StepContext } from '../steps/context.ts'
import { isOutdatedPlan, storeCopies } from '../steps/copies.ts'
import { progressOf, reachedBy, sealed } from '../steps/detach.ts'
import { copySlot } from '../steps/slots.ts'
import { formatLsn } from './clean-shutdown.ts'
import { appliedUnder, decodeLost, entryOf, OUTPUT } from './decode.ts'
import { UNLISTED, unlistedDocument, unlistedText } from './list-lost.ts'
import { committedAgain } from './lost-mixed.ts'
import { peekMessages } from './peek-messages.ts'
import type { Relation } from './pgoutput.ts'

// Lists the transactions that another region's database has lost in a promotion (a failover to its physical standby), but had
// already replicated to this one. The list goes into the quarantine (the table `meridian.lost`), where the operator can review
// it. This database's agent calls `listReceived` just before it drops its subscription to the promoted database, the source.
//
// Example: eu-west has applied the commits of us-east up to LSN 850. Then us-east promotes a physical standby that has them up to
// 700, and the WAL with the rest is gone. But an apply worker writes the source's LSN into each of its commits, so eu-west
// decodes its own WAL, and stores those after 700. A comparison of rows could not do that: it cannot tell a lost write from one
// that the promoted server has made since.
//
// The retention slot, which has no subscriber, keeps this WAL. A mark is a numbered heartbeat row in a stream (a subscription). A
// copy is this database's record of its rows of a key range, and is sealed when it stops changing. A mixed transaction writes a
// tenant in one database and global rows in another, by two-phase commit.

/** A mark as this database has applied it. */
export interface AppliedMark extends Pick<Mark, 'n' | 'wallMs' | 'handover'> {
  /** The end of its commit in the source's WAL. */
  readonly sourceLsn: number
  /** Its commit in this database's WAL. */
  readonly localLsn: number
}

/**
 * A reducer over the applied marks of a stream, oldest first, which finds the last mark that the promoted server has. An exact
 * list begins there.
 *
 * @param start the result for the marks before this one
 * @returns undefined if no exact list is possible. Either the slot does not reach back so far, or a lost mark has announced a
 *   handover to this database. A handover ends the initial copy of some ranges. That copy may have brought lost rows outside
 *   this stream, where the list would miss them.
 */
export function startOfList(
  start: AppliedMark | undefined,
  mark: AppliedMark,
  { endedLsn }: Promotion,
  self: NodeId,
): AppliedMark | undefined {
  if (mark.sourceLsn <= endedLsn) return mark
  const { handover } = mark
  return start && handover && handover.n > start.n && isReadBy(handover.stream, self) ? undefined : start
}

/**
 * The sealed form of a copy that has reached `at`. `listedAfter` records that the quarantine has all its writes after
 * `endedLsn`. So the copy can be given up later although the promoted server lacks those writes.
 */
export const sealedAsListed = (
  copy: StreamCopy,
  at: Position,
  { n, wallMs }: AppliedMark,
  { endedLsn }: Promotion,
): StillCopy => ({ ...sealed(copy, at), listedAfter: { ...at, n, wallMs, lsn: endedLsn } })

/**
 * Stops the stream, and puts what its source has lost into the quarantine.
 *
 * 1. Stop the subscription. If it has applied nothing after the promoted server's last LSN (`endedLsn`), there is nothing to
 *    list.
 * 2. Decode the marks from a temporary copy of the retention slot, to find where the loss begins in this database's WAL.
 * 3. Decode the rows from there with a second temporary slot, and store each lost transaction.
 * 4. In the same commit, seal the copies whose list is exact. The others stay on the stream, and a later step saves their
 *    differing rows before it replaces them.
 */
export async function listReceived(context: StepContext, stream: Stream, promotion: Promotion): Promise<void> {
  const { db, local, log, signal } = context
  const oid = await stopSubscription(db, stream.name)
  const progress = await progressOf(db, stream.name)
  if (oid === undefined || (progress.lsn ?? 0) <= promotion.endedLsn) return
  // Decoding sees only WAL that is on disk, and an apply worker does not wait for that. A row lock makes a commit flush.
  await durably(db, () => db.query('select from meridian.stream where name = $1 for update', [stream.name]))
  const state = await readOverview(db)
  // `promotion.copies` are the copies that have exactly the former primary's rows. Each becomes a part: keys whose changes are
  // decoded from `lsn` on. `at` is the position that it has reached. If that is `doubted`, the copy may lack commits, and is left
  // out.
  const parts = promotion.copies
    .map((copy) => ({ ...keysOf(copy), lsn: promotion.endedLsn + 1, copy, at: reachedBy(state, copy, progress) }))
    .filter(({ at }) => !at.doubted)
  // The list is complete only if each copy that the stream feeds is among the parts.
  const followers = copiesOn(local, stream.name).length
  // The subscription's replication origin, which marks its commits in this database's WAL.
  const origin = `pg_${oid}`
  const slots = [`meridian_list_${newId()}`, `meridian_list_${newId()}`] as const

  /** Returns the number of entries, or undefined if no exact list is possible. */
  const list = async (): Promise<number | undefined> => {
    const { retentionSlot } = state
    if (parts.length === 0 || retentionSlot === null || retentionSlot.confirmed === null) return undefined
    // The marks alone are decoded first, because most of the slot's WAL precedes the loss.
    await copySlot(db, slots[0], { slot: retentionSlot.name, lsn: retentionSlot.confirmed })
    const { start, mixed } = await transaction(db, () => findLoss(context, slots[0], origin, promotion))
    if (start === undefined) return undefined
    const { source } = stream
    const requests = [...mixed.values()].map(({ request }) => request)
    // The promoted server may still have had a mixed transaction prepared, and have committed it again.
    const notLost = await committedAgain(context, source, requests)
    await copySlot(db, slots[1], { slot: slots[0], lsn: start.localLsn })
    const storeAll = async (): Promise<number> => {
      let entries = 0
      // A piece is what one lost transaction has changed in one part. A large transaction has several. `piece.lsn` is the
      // source's.
      for await (const piece of decodeLost(db, slots[1], parts, appliedUnder(origin))) {
        const named = mixed.get(piece.lsn)
        if (piece.changes.size === 0 || (named && notLost.has(named.request))) continue
        const entry = entryOf(piece, { id: formatLsn(piece.lsn), source, ...named })
        const { shard, position } = piece.part.copy
        // `generation` and `superseded_by` count the range's owners before and after the loss. A promotion changes no owner.
        await db.query(
          `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements)
           values ($1, $2, $2, $3, $4, $5, $6)`,
          [shard, position.generation, entry.id, entry.committedMs, entry.document, entry.statements],
        )
        entries += 1
      }
      await noteLoss(context, stream, promotion, parts.length === followers)
      const copies = parts.map(({ copy, at }) => sealedAsListed(copy, at, start, promotion))
      await storeCopies(db, local, copies)
      return entries
    }
    // `durably` runs one transaction that is flushed to disk. `OUTPUT` are settings under which values print alike everywhere.
    return durably(db, storeAll, OUTPUT)
  }

  let entries: number | undefined
  try {
    entries = await list()
  } catch (error) {
    // If the list fails, as when no slot is free, replication goes on without it: differing rows are still saved before they are
    // deleted. The step is retried only if it was aborted, its plan was outdated, or the source cannot say yet what it has lost
    // (RANGE_BUSY). No new stream could begin before the source can say that either.
    if (signal.aborted || isOutdatedPlan(error) || isMeridianError(error, 'RANGE_BUSY')) throw error
    log.warn({ source: stream.source, reason: messageOf(error) }, 'cannot list what a promotion has lost')
  } finally {
    // These slots are temporary, so they also end with a broken connection.
    for (const slot of slots) await dropSlot(db, slot).catch(() => {})
  }
  if (entries === undefined) await durably(db, () => noteLoss(context, stream, promotion, followers === 0))
  else log.warn({ source: stream.source, entries }, 'transactions that a promotion has lost put into quarantine')
}

interface Loss {
  readonly start: AppliedMark | undefined
  /**
   * The mixed transactions whose commit the source has lost, by its LSN. `request` identifies the transaction in both of its
   * databases. The database of the tenant may list it too, under the same `id`.
   */
  readonly mixed: ReadonlyMap<number, { readonly id: string; readonly request: string }>
}

/** Decodes the marks and the names of mixed transactions that the stream has brought. Call it in a transaction. */
async function findLoss({ db, self }: StepContext, slot: string, origin: string, promotion: Promotion): Promise<Loss> {
  const relations = new Map<number, Relation>()
  const mixed = new Map<number, { id: string; request: string }>()
  let start: AppliedMark | undefined
  let localLsn = 0
  let sourceLsn: number | undefined
  // The publication `APPLIED_MARKS` has two tables: `meridian.mark`, and `meridian.applied_mixed`, in which each mixed
  // transaction leaves its `request`, and the `xid` of its half in the tenant's database.
  for await (const message of peekMessages(db, slot, undefined, APPLIED_MARKS)) {
    if (message.kind === 'begin') [localLsn, sourceLsn] = [message.commitLsn, undefined]
    else if (message.kind === 'origin' && message.name === origin) sourceLsn = message.lsn
    else if (message.kind === 'relation') relations.set(message.relation.oid, message.relation)
    else if ('after' in message && sourceLsn !== undefined) {
      const { name: table, columns = [] } = relations.get(message.oid) ?? {}
      const row = Object.fromEntries(columns.map(({ name }, at) => [name, message.after?.[at]]))
      // In `meridian.mark`, `term` is the id of the stream that has brought the row. It is empty in this database's own mark.
      if (table === 'mark' && row.term !== '') {
        const handover = JSON.parse(row.handover ?? 'null') as Mark['handover']
        const mark = { n: Number(row.n), wallMs: Number(row.wall_ms), handover, sourceLsn, localLsn }
        start = startOfList(start, mark, promotion, self)
      } else if (row.request && sourceLsn > promotion.endedLsn)
        mixed.set(sourceLsn, { id: row.xid ?? row.request, request: row.request })
    }
  }
  return { start, mixed }
}

/**
 * Adds an entry to the quarantine, once for each promotion, which says that the list cannot be complete. Other entries have the
 * range's generation, which counts its changes of owner. This one has 0, because no owner has changed.
 *
 * The entry has the id `UNLISTED`. `owned` spans all keys of the source, and `endedMs`, the time of the last mark that the
 * promoted server has, identifies the promotion.
 *
 * @param isListed whether the quarantine lists all that the stream has brought
 */
async function noteLoss(
  { db, self }: StepContext,
  { source }: Stream,
  { owned, endedMs }: Promotion,
  isListed: boolean,
): Promise<void> {
  const why = `${source} has lost commits in a promotion, and those that had reached no other region cannot be listed`
  const saved = ` ${self} cannot list all that it had received either. It saves its rows that differ instead, which show no lost DELETE.`
  await db.query(
    `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements)
     select $1, 0, 0, $2, $3, $4, '' where not exists (select from meridian.lost where id = $2 and committed_ms = $3)`,
    [owned.shard, UNLISTED, endedMs, unlistedDocument(unlistedText(why) + (isListed ? '' : saved), owned)],
  )
}
