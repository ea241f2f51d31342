import { keysOf, within } from '../../src/db/key-sets.ts'
import { idOfStream } from '../../src/stored/names.ts'
import { hasStream, isSamePosition, isSound, isOwnership, markOf, steadyFrom } from '../../src/stored/state-queries.ts'
import type { FilledCopy, Mark } from '../../src/stored/state.ts'
import type { News, NewsItem } from '../../src/streams/news.ts'
import type { Database, MarkRow, Subscription } from './database.ts'
import type { Flaw } from './mutants.ts'

// Simulates the triggers that an apply worker fires at a mark, the source's numbered heartbeat row. It mirrors
// `stored/sql/receiver-sql.ts` function by function, and both must pass `../receiver-cases.ts`.
//
// A mark may carry news about key ranges, which changes the subscriber's records of them (its copies):
// - `terms`: an owner has begun or resumed writes, or has stopped them at a barrier. A barrier seals the copy, and a
//   sealed copy follows again if an owner continues from exactly its position.
// - `handover`: the permanent (`steady`) subscription takes a range over from the one that made its initial copy.
// - `leave`: the source no longer publishes the range.

/** How long an apply worker waits at a mark for another subscription to catch up. */
const PATIENCE_MS = 2_000
/**
 * A worker waits for a former owner's barrier only if that owner's last mark is this recent. The real limit is shorter,
 * because real moves are faster.
 */
const FRESH_MS = 15_000

interface Receiver {
  readonly db: Database
  readonly subscription: Subscription
  readonly flaw: Flaw | undefined
}

const partsOf = (db: Database, item: NewsItem): FilledCopy[] =>
  within(db.copies, item).filter((copy) => copy.state !== 'void')

const laterBy = (item: NewsItem, copy: FilledCopy): number =>
  (item.copy?.position.generation ?? NaN) - copy.position.generation

/** Whether the announced owner continues from exactly the position at which this copy has stopped. */
function continues(copy: FilledCopy, item: NewsItem): boolean {
  if (copy.refusal !== undefined) return false
  if (copy.state === 'sealed') return laterBy(item, copy) >= 0 && isSamePosition(copy.position, item.from)
  return isOwnership(copy) && laterBy(item, copy) > 0 && isSamePosition({ ...copy.position, lsn: undefined }, item.from)
}

/**
 * What must come before this news: this database's `list` of its lost transactions, or more of the former owner's
 * `stream`.
 */
function awaited({ db, subscription }: Receiver, item: NewsItem): ('list' | 'stream')[] {
  const { from, to } = item
  if (from === undefined || !to.includes(db.node)) return []
  const state = db.observe()
  const other = steadyFrom(state, from.node)?.name
  const mark = other === subscription.stream.name ? undefined : markOf(state, other)
  const isComing = mark !== undefined && mark.n < from.n && mark.wallMs > state.nowMs - FRESH_MS
  return partsOf(db, item).flatMap((copy) => {
    if (laterBy(item, copy) <= 0 || continues(copy, item)) return []
    if (isOwnership(copy)) return 'list'
    if (from.barrier === undefined) return copy.state === 'following' && copy.source === from.node ? 'stream' : []
    return isComing && (copy.state === 'following' || copy.state === 'sealed') ? 'stream' : []
  })
}

function awaitsNews(receiver: Receiver, { handover }: Mark, { kind, items }: News): boolean {
  const { db, subscription, flaw } = receiver
  const worker = db.workers.get(subscription.stream.name)
  if (worker === undefined || flaw === 'no patience') return false
  worker.waitsSinceMs ??= db.clock.nowMs
  const whats = items.flatMap((item) => awaited(receiver, item))
  if (kind === 'handover' && db.disk.subscriptions.get(handover?.stream ?? '')?.enabled) whats.push('stream')
  if (whats.includes('list') || (whats.length > 0 && db.clock.nowMs < worker.waitsSinceMs + PATIENCE_MS)) return true
  worker.waitsSinceMs = undefined
  return false
}

function applyNews({ db, subscription, flaw }: Receiver, mark: Mark, { kind, items }: News): void {
  const { name: own, source, tables } = subscription.stream
  const [state, temporary] = [db.observe(), mark.handover?.stream ?? '']
  const isWhole = isSound(state, own)
  const last = markOf(state, temporary)
  const hasStopped = (last?.n === mark.n && !db.disk.subscriptions.get(temporary)?.enabled) || flaw === 'any handover'
  const isHanded = isWhole && isSound(state, temporary) && last?.handover?.n === mark.handover?.n && hasStopped
  const isCompared = mark.compared === String(db.workers.get(own)?.pid)
  for (const item of items) {
    for (const had of partsOf(db, item)) {
      const stream = hasStream(had) ? had.stream : undefined
      const { shard, history } = item.copy ?? had
      let { position } = item.copy ?? had
      let unproven = had.unproven ?? item.copy?.unproven
      if (kind === 'leave') {
        if (!item.to.includes(db.node) || stream !== own) continue
        position = { ...position, n: mark.n, wallMs: mark.wallMs, boot: mark.boot, lsn: mark.lsn, doubted: true }
      } else if (kind === 'handover') {
        if (!isHanded || stream !== temporary || had.position.term !== position.term) continue
        unproven ??= {}
      } else if (stream !== own) {
        const isOvertaken = isOwnership(had) && position.barrier === undefined && laterBy(item, had) < 0
        if (isOvertaken && flaw !== 'no stop') db.enable(own, false)
        if (!isWhole || !item.to.includes(db.node) || !continues(had, item) || had.tables !== tables) continue
        if (item.from?.barrier === undefined) unproven ??= {}
      } else if (position.barrier !== undefined && !isCompared) unproven ??= {}
      const copy = { ...keysOf(had), shard, history, tables, unproven, position }
      const doubt = unproven?.difference ? { doubted: true, differs: true } : !isWhole && { doubted: true }
      db.put([
        kind === 'leave' || position.barrier !== undefined
          ? { ...copy, state: 'sealed', position: { ...position, ...doubt } }
          : { ...copy, state: 'following', stream: own, source },
      ])
    }
  }
}

/**
 * Applies a mark and its news. Like the triggers `after_hole` and `at_handover`, it disables the subscription if marks
 * were skipped, or at its own handover.
 *
 * @returns false while the worker must wait
 */
export function atSignal(receiver: Receiver, mark: MarkRow, sent: News | undefined): boolean {
  const { db, subscription } = receiver
  const { stream, mark: old } = subscription
  const news = stream.kind === 'steady' ? sent : undefined
  if (news && awaitsNews(receiver, mark, news)) return false
  if (old && (mark.n !== old.n + 1 || mark.priorBoot !== old.boot)) {
    subscription.mark = { ...old, hasHole: true }
    db.enable(stream.name, false)
    return true
  }
  subscription.mark = {
    ...mark,
    id: old?.id ?? idOfStream(stream.name),
    hasHole: old?.hasHole ?? null,
    compared: old?.compared ?? null,
  }
  if (old && mark.handover?.stream === stream.name && mark.handover.n !== old.handover?.n) db.enable(stream.name, false)
  if (news) applyNews(receiver, subscription.mark, news)
  return true
}
