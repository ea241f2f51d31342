import { keysOf } from '../../../src/db/key-sets.ts'
import { firstMissingLsn } from '../../../src/stored/state-queries.ts'
import type { Copy, Stream } from '../../../src/stored/state.ts'
import { listed } from '../../../src/streams/lost/list-lost.ts'
import { sealedAsListed, startOfList } from '../../../src/streams/lost/list-received.ts'
import type { AppliedMark } from '../../../src/streams/lost/list-received.ts'
import type { ActionOf, Promotion } from '../../../src/streams/plan/step.ts'
import { voided } from '../../../src/streams/steps/copies.ts'
import { isIn, RETENTION_SLOT } from '../database.ts'
import type { Database, Entry, Row } from '../database.ts'
import { confirmPeers, connectTo, StepFailure, storeCopies } from './context.ts'
import type { Context, Work } from './context.ts'
import { reached } from './streams.ts'

// The simulated steps that write the quarantine, a database's report of writes that a takeover or restore has lost. A
// copy is the database's record of its rows of a key range, and a voided copy may be deleted unless it is kept for the
// operator.

function note(
  db: Database,
  copy: Pick<Copy, 'start' | 'end' | 'shard'>,
  kind: Entry['kind'],
  rows: readonly Row[],
  savedAt?: string,
): void {
  db.disk.lost.push({ shard: copy.shard, keys: keysOf(copy), kind, rows, savedAt, atMs: db.clock.nowMs })
}

/** Reads the rows that the new owner lacks from the former owner's WAL. */
export function list(context: Context, step: ActionOf<'list-lost'>): void {
  const [{ world, db }, { copy, successor, from, gap }] = [context, step]
  const { wal, slots } = db.disk
  if (from && (slots.get(from.slot) ?? Infinity) > firstMissingLsn(from)) throw new StepFailure('the slot has passed')
  const skipped = from?.restarts?.flatMap(({ fromLsn, toLsn }) => wal.slice(fromLsn, toLsn - 1)) ?? []
  const rows = [...skipped, ...wal.slice(from?.lsn ?? Infinity)]
    .flatMap(({ inserted = [], deleted = [] }) => [...inserted, ...deleted])
    .filter((row) => isIn(copy, row))
  if (world.mutant.flaw !== 'list records no successor') db.recordSuccessor(successor.position)
  storeCopies(context, [listed(step, rows.length > 0)])
  world.ledger.checkList(db, step, rows)
  const named = { ...copy, shard: successor.shard }
  if (rows.length > 0) note(db, named, 'listed', rows)
  if (gap !== undefined) note(db, named, 'unlisted', [])
}

/** Reads the rows that a stream has brought, and that its source has lost in a promotion, from the standby's own WAL. */
export function* listReceived(context: Context, { name, source }: Stream, promotion: Promotion): Work {
  const { world, db } = context
  db.enable(name, false)
  yield
  const { origin = 0, applied = [] } = db.disk.subscriptions.get(name) ?? {}
  if (origin <= promotion.endedLsn) return
  const start = applied
    .filter(({ localLsn }) => localLsn >= (db.disk.slots.get(RETENTION_SLOT) ?? Infinity))
    .reduce<AppliedMark | undefined>((found, mark) => startOfList(found, mark, promotion, db.node), undefined)
  if (start !== undefined) {
    const copies = promotion.copies.filter((copy) => !reached(db, copy).doubted)
    const lost = db.disk.wal
      .slice(start.localLsn)
      .filter(({ origin: from }) => from?.stream === name && from.lsn > promotion.endedLsn)
      .flatMap(({ inserted = [] }) => inserted)
    storeCopies(
      context,
      copies.map((copy) => sealedAsListed(copy, reached(db, copy), start, promotion)),
    )
    for (const copy of copies) {
      const rows = lost.filter((row) => isIn(copy, row))
      world.ledger.checkLost(db, world.database(source), rows)
      if (rows.length > 0) note(db, copy, 'listed', rows)
    }
  }
  note(db, promotion.owned, 'notice', [])
  yield
}

/** Reports that writes were lost which cannot be listed. */
export function unlisted(context: Context, { copy, keeps, successor, peerAt }: ActionOf<'note-unlisted'>): void {
  storeCopies(context, [keeps ? { ...voided(copy), isKept: true, ownerAt: peerAt } : voided(copy, successor?.position)])
  note(context.db, copy, 'unlisted', [])
}

/** Saves the rows that another database lacks, before their copy is deleted. */
export function save(context: Context, { copy, peer, peerAt, at }: ActionOf<'save-rows'>): void {
  const owner = connectTo(context, peer)
  const own = context.db.rowsOf(copy).filter((row) => !owner.disk.rows.has(row))
  storeCopies(context, [voided(copy, peerAt)])
  if (own.length > 0) note(context.db, copy, 'saved', own, JSON.stringify(at))
}

/** Drops saved rows if their writes are known to be elsewhere, and otherwise leaves them to the operator. */
export function settle(context: Context, { shard, at, isKnown }: ActionOf<'settle-saved'>): void {
  const { world, db } = context
  if (isKnown) confirmPeers(context)
  const { disk } = db
  const settled = disk.lost.filter((entry) => entry.shard === shard && entry.savedAt === at)
  for (const entry of settled) entry.savedAt = undefined
  if (isKnown) disk.lost = disk.lost.filter((entry) => !settled.includes(entry))
  world.ledger.checkDeleted(
    db,
    settled.flatMap(({ rows }) => rows),
  )
  if (!disk.lost.some((entry) => entry.shard === shard && entry.kind !== 'listed')) db.releaseKept(shard)
}
