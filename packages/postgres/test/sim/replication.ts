import { isIn } from './database.ts'
import type { Commit, Database, Stream } from './database.ts'

/** Lets the worker of a subscription read so many commits. It begins at its origin or at the slot, whichever is later. */
export function replicate(db: Database, source: Database, name: string, stream: Stream, commits: number): void {
  const { wal, slots, publications } = source.disk
  const confirmed = slots.get(name)
  const connects = stream.enabled && db.reaches(source) && publications.has(stream.publication)
  if (!connects || confirmed === undefined) return void db.workers.delete(name)
  if (!db.workers.has(name)) db.workers.set(name, db.clock.nowMs)
  source.activeSlots.add(name)
  if (!stream.isCopied) return commits > 0 ? copyTables(db, source, name, stream) : undefined
  let lsn = Math.max(confirmed, stream.origin ?? 0)
  for (const whole of wal.slice(lsn, lsn + commits)) {
    const commit = published(whole, stream)
    if (commit && !apply(db, name, stream, commit)) return void db.workers.delete(name)
    slots.set(name, ++lsn)
    if (commit) stream.origin = lsn
    if (!stream.enabled) return
  }
}

function copyTables(db: Database, source: Database, name: string, stream: Stream): void {
  if (!apply(db, name, stream, { inserted: source.rowsOf(stream.keys) })) return
  for (const mark of source.disk.marks.values())
    if (mark.shard === stream.keys.shard) apply(db, name, stream, { mark, isNew: true })
  stream.isCopied = true
  stream.origin = source.disk.wal.length
  source.disk.slots.set(name, stream.origin)
}

function published(commit: Commit, { keys }: Stream): Commit | undefined {
  if (commit.mark) return commit.mark.shard === keys.shard ? commit : undefined
  const inserted = commit.inserted?.filter((row) => isIn(keys, row)) ?? []
  const deleted = commit.deleted?.filter((row) => isIn(keys, row)) ?? []
  return inserted.length + deleted.length > 0 ? { inserted, deleted } : undefined
}

/** With the triggers `after_hole` and `at_barrier`. @returns false for a duplicate key */
function apply(db: Database, name: string, stream: Stream, commit: Commit): boolean {
  const { rows, marks, proofs, timeline } = db.disk
  const { mark, isNew, inserted } = commit
  const old = mark && marks.get(mark.term)
  if ((old && isNew) || inserted?.some((row) => rows.has(row))) return false
  if (mark === undefined) db.commit(commit)
  else if (old && (mark.n !== old.n + 1 || mark.priorBoot !== old.boot)) {
    proofs.set(mark.term, { ...proofs.get(mark.term), hasHole: true })
    if (name.includes(mark.term)) stream.enabled = false
  } else if (old || isNew) {
    db.commit(mark.barrier === null ? commit : { ...commit, mark: { ...mark, timeline: String(timeline) } })
    if (mark.ended && name.includes(mark.term)) stream.enabled = false
  }
  return true
}
