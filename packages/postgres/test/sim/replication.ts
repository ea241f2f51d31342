import { publicationOf } from '../../src/stored/names.ts'
import { hasStream } from '../../src/stored/state-queries.ts'
import { isIn, RETENTION_SLOT } from './database.ts'
import type { Commit, Database, Row, Subscription } from './database.ts'
import { atSignal } from './receiver.ts'
import type { World } from './world.ts'

// Simulates PostgreSQL's logical replication: the initial copy, the slot, the row filter and the apply worker.

/**
 * Lets an apply worker read up to `commits` commits. It begins at its origin or at the slot's confirmed LSN, whichever
 * is later.
 */
export function replicate(world: World, db: Database, subscription: Subscription, commits: number): void {
  const { name } = subscription.stream
  const source = world.database(subscription.stream.source)
  const { wal, slots, publications, rows } = source.disk
  const confirmed = slots.get(name)
  if (!subscription.enabled || !db.reaches(source) || confirmed === undefined) return void db.workers.delete(name)
  if (!db.workers.has(name)) db.workers.set(name, { pid: db.clock.nowMs })
  source.activeSlots.add(name)
  if (!subscription.isCopied) {
    if (commits === 0 || !apply(world, db, subscription, { inserted: [...rows], publications }, wal.length)) return
    Object.assign(subscription, { isCopied: true, origin: wal.length })
    return void slots.set(name, wal.length)
  }
  const hasEchoes = Math.min(db.major, source.major) < 16
  let lsn = Math.max(confirmed, subscription.origin ?? 0)
  for (const commit of wal.slice(lsn, lsn + commits)) {
    lsn += 1
    if ((hasEchoes || !commit.isEcho) && !apply(world, db, subscription, commit, lsn)) return
    slots.set(name, lsn)
    if (!subscription.enabled) return
  }
}

/**
 * Applies one commit. A row must pass the publication's filter, and then Meridian's replica trigger (the guard), which
 * admits it only from the subscription that is recorded for its key range.
 *
 * @param end the source's LSN after the commit
 * @returns false if the worker waits or fails
 */
function apply(world: World, db: Database, subscription: Subscription, commit: Commit, end: number): boolean {
  const { stream } = subscription
  const fail = (): false => {
    subscription.errors += 1
    db.workers.delete(stream.name)
    return false
  }
  const filter = commit.publications[publicationOf(stream, db.node)]
  if (filter === undefined || stream.timeline !== String(db.disk.timeline)) return fail()
  if (commit.mark) {
    if (!atSignal({ db, subscription, flaw: world.mutant.flaw }, commit.mark, commit.news)) return false
    const { n, wallMs, handover } = commit.mark
    const oldest = db.disk.slots.get(RETENTION_SLOT) ?? Infinity
    const decodable = (subscription.applied ?? []).filter(({ localLsn }) => localLsn >= oldest)
    subscription.applied = [...decodable, { n, wallMs, handover, sourceLsn: end, localLsn: db.disk.wal.length }]
  } else {
    const isAdmitted = (row: Row): boolean => {
      if (!filter.some((keys) => isIn(keys, row))) return false
      world.ranges.checkResidency(db.node, row)
      const copy = db.copyOf(row)
      return world.mutant.flaw === 'no guard' || (copy !== undefined && hasStream(copy) && copy.stream === stream.name)
    }
    const [inserted = [], deleted = []] = [commit.inserted?.filter(isAdmitted), commit.deleted?.filter(isAdmitted)]
    if (inserted.length + deleted.length === 0) return true
    if (inserted.some((row) => db.disk.rows.has(row))) return fail()
    db.commit({ inserted, deleted, isEcho: true, origin: { stream: stream.name, lsn: end } })
    world.ledger.checkDeleted(db, deleted)
  }
  const [worker, fromLsn] = [db.workers.get(stream.name), subscription.origin]
  if (commit.mark && subscription.mark?.n === commit.mark.n) subscription.restarts = []
  else if (worker && !worker.hasApplied && fromLsn !== undefined)
    subscription.restarts = [...(subscription.restarts ?? []), { fromLsn, toLsn: end }]
  if (worker) worker.hasApplied = true
  subscription.origin = end
  return true
}
