import type { NodeId } from '@meridian/topology'
import { union } from '../../../src/db/key-sets.ts'
import { streamName, temporaryPublication } from '../../../src/stored/names.ts'
import { hasStream } from '../../../src/stored/state-queries.ts'
import type { Copy, FilledCopy, Position, Stream, StreamCopy } from '../../../src/stored/state.ts'
import { copiesOn } from '../../../src/streams/plan/copy-index.ts'
import { stillHas } from '../../../src/streams/plan/fetch.ts'
import {
  detached,
  givenUp,
  reachedBy,
  sealed,
  sealedAsPlanned,
  stillGivenUp,
} from '../../../src/streams/steps/detach.ts'
import { RETENTION_SLOT } from '../database.ts'
import type { Database } from '../database.ts'
import { awaitCopyStart, confirmPeers, connectTo, newId, awaitServerTransactions, storeCopies } from './context.ts'
import type { Context, Work } from './context.ts'
import { reliesOnPeers } from '../../../src/streams/proof/still-held.ts'
import { narrow, publish, purge, storeFilter } from './publications.ts'

// The simulated steps that create and drop streams: subscriptions with their slots. A `steady` stream is permanent, a
// `temporary` one makes a standby's initial copy, and a `fetch` brings rows to a new owner. With `isHome`, a stream
// brings the global rows, which one transaction replaces.
//
// A copy is the database's record of its rows of a key range. When it is detached from its stream, it is either sealed
// at the position that it has reached, or given up (voided).

export function* makeStream(
  context: Context,
  kind: Stream['kind'],
  source: NodeId,
  originals: FilledCopy[],
  isHome = false,
): Work {
  const { world, db, local } = context
  const [name, keys] = [streamName(newId(db), db.node), union(originals)]
  world.ledger.checkNeeded(db, `a ${kind} stream from ${source}`)
  if (!isHome && keys.some((each) => db.rowsOf(each).length > 0)) yield* awaitCopyStart(context, source)
  if (!isHome && kind !== 'steady' && reliesOnPeers(local, keys)) confirmPeers(context)
  if (isHome) narrow(db, keys)
  else if (kind !== 'steady') yield* purge(context, keys)
  const [other, publication] = [connectTo(context, source), temporaryPublication(name)]
  if (kind === 'fetch') publish(other, publication, keys)
  if (kind === 'temporary') storeFilter(other, { name: publication, reader: db.node, keys, settled: [] })
  // A slot is already visible while its creation waits for open transactions.
  other.disk.slots.set(name, other.disk.wal.length)
  yield* awaitServerTransactions(other)
  connectTo(context, source).disk.slots.set(name, other.disk.wal.length)
  const { tables, timeline } = local
  const stream = { name, source, kind, tables, timeline, freezes: 0, madeMs: db.clock.nowMs, failover: false }
  const { n, wallMs, boot } = other.disk.mark
  const at = isHome ? { n, wallMs, boot, lsn: other.disk.wal.length } : undefined
  const staged = keys.flatMap((each) => other.rowsOf(each))
  if (isHome) {
    yield
    db.disk.filling = [...db.disk.filling, { ...stream, isFilling: true }]
  }
  yield
  connectTo(context, source)
  if (isHome && reliesOnPeers(local, keys)) confirmPeers(context)
  const copyOf = ({ start, end, shard, history, position }: FilledCopy): StreamCopy => {
    const copy = { start, end, shard, history, tables, stream: name, source }
    if (kind === 'fetch') return { ...copy, state: 'fetching', position }
    return { ...copy, state: 'copying', position: { ...position, ...at, barrier: undefined } }
  }
  storeCopies(context, originals.map(copyOf))
  db.disk.subscriptions.set(name, {
    stream,
    enabled: false,
    flushes: false,
    isCopied: kind === 'steady' || isHome,
    errors: 0,
  })
  if (!isHome) return
  forgetFilling(db, name)
  const old = keys.flatMap((each) => db.rowsOf(each))
  const [inserted, deleted] = [staged.filter((row) => !old.includes(row)), old.filter((row) => !staged.includes(row))]
  for (const row of inserted) world.ranges.checkResidency(db.node, row)
  db.commit({ inserted, deleted })
  world.ledger.checkDeleted(db, deleted)
  world.home.filled(db)
}

function forgetFilling({ disk }: Database, name: string): void {
  disk.filling = disk.filling.filter((stream) => stream.name !== name)
}

export function reached(db: Database, copy: StreamCopy): Position {
  const { origin, restarts = [] } = db.disk.subscriptions.get(copy.stream) ?? {}
  return reachedBy(db.observe(), copy, { lsn: origin, restarts })
}

export function* detach(context: Context, copies: readonly StreamCopy[], next = detached): Work {
  for (const some of Map.groupBy(copies, ({ stream }) => stream).values()) {
    storeCopies(
      context,
      some.map((copy) => next(copy, reached(context.db, copy))),
    )
    yield
  }
}

export function* seal(context: Context, copies: readonly StreamCopy[]): Work {
  for (const { stream } of copies) context.db.enable(stream, false)
  yield
  yield* detach(context, copies, sealedAsPlanned)
}

export function* abandon(context: Context, copies: readonly Copy[]): Work {
  yield* detach(context, copies.filter(hasStream), givenUp)
  storeCopies(
    context,
    copies.flatMap((it) => (it.state === 'void' || hasStream(it) ? [] : stillGivenUp(it))),
  )
}

export function* unsubscribe(db: Database, { name }: Stream, next = detached): Work {
  db.enable(name, false)
  yield
  db.put(copiesOn(db.observe(), name).map((copy) => next(copy, reached(db, copy))))
  db.disk.subscriptions.delete(name)
  forgetFilling(db, name)
}

/** Replaces the slot of a promoted subscriber by a copy of the source's retention slot, or else drops the stream. */
export function* rewind(context: Context, stream: Stream): Work {
  const { db, local } = context
  db.enable(stream.name, false)
  yield
  connectTo(context, stream.source).disk.slots.delete(stream.name)
  yield
  const [{ slots }, subscription] = [connectTo(context, stream.source).disk, db.disk.subscriptions.get(stream.name)]
  const retentionSlot = slots.get(RETENTION_SLOT) ?? Infinity
  if (subscription?.origin === undefined || retentionSlot > subscription.origin) return yield* unsubscribe(db, stream)
  slots.set(stream.name, retentionSlot)
  yield
  subscription.stream = { ...stream, timeline: local.timeline, madeMs: db.clock.nowMs }
}

/** Ends a fetch. The rows count as complete only if the source's copy has not changed meanwhile. */
export function fetched(context: Context, stream: Stream): Work {
  const source = connectTo(context, stream.source).observe()
  return unsubscribe(context.db, stream, (copy, at) =>
    stillHas(source, copy) ? sealed(copy, copy.position) : givenUp(copy, at),
  )
}
