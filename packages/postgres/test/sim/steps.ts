import type { KeyRange, NodeId } from '@meridian/topology'
import { publicationName, streamName, tagOf } from '../../src/agent/names.ts'
import { stillHas } from '../../src/agent/plan/owner.ts'
import type { Action } from '../../src/agent/plan/step.ts'
import { hasStream, isDoubted, keysOf, markOf, positionOf, startOf } from '../../src/agent/state.ts'
import type { Copy, DatabaseState, Position, StreamCopy } from '../../src/agent/state.ts'
import { FORM, isIn, SPARE } from './database.ts'
import type { Database, Entry, Row } from './database.ts'

/** What the real step would throw. */
export class StepFailure extends Error {}

export interface Context {
  readonly db: Database
  readonly local: DatabaseState
  /** @throws StepFailure if it does not answer */
  readonly connectTo: (peer: NodeId) => Database
  readonly isReleased: (copy: Copy) => boolean
  readonly onDeleted: (rows: readonly Row[]) => void
}

/** It yields between its transactions. There, others act, and its agent may die. */
export type Work<Result = void> = Generator<undefined, Result>
type Of<Kind> = Extract<Action, { kind: Kind }>

const newId = ({ clock }: Database): string => String(++clock.nowMs).padStart(12, '0')
const voided = (copy: Copy, was?: Position): Copy => ({ ...keysOf(copy), state: 'void', shard: copy.shard, was })

/** The counterpart of `runStep`. */
export function* carryOut(context: Context, step: Action): Work<unknown> {
  const { db, connectTo } = context
  const { disk, clock } = db
  switch (step.kind) {
    case 'begin':
      return begin(context, step)
    case 'open': {
      const { shard, generation, epoch } = step.duty
      disk.terms.set(step.term.id, { ...step.term, openedEpoch: epoch })
      db.raiseMark(step.term.id, { epoch, wallMs: clock.nowMs, barrier: null })
      yield
      return disk.fences.set(shard, { ...keysOf(step.duty), token: `g${generation}.e${epoch}`, untilMs: 0 })
    }
    case 'freeze': {
      disk.fences.delete(step.duty.shard)
      yield
      const barrier = disk.marks.get(step.term.id)?.barrier ?? newId(db)
      return db.raiseMark(step.term.id, { epoch: step.duty.epoch, wallMs: clock.nowMs, barrier })
    }
    case 'close':
      return disk.fences.delete(step.copy.shard)
    case 'retire': {
      const { copy } = step
      disk.fences.delete(copy.shard)
      yield
      const barrier = disk.marks.get(copy.position.term)?.barrier ?? newId(db)
      const { epoch, n, wallMs, boot } = db.raiseMark(copy.position.term, { barrier, ended: true })
      const position = { ...copy.position, epoch, n, wallMs, boot, barrier }
      return db.storeCopy(copy, { ...copy, state: 'retired', position })
    }
    case 'fetch':
      return yield* fetchRows(context, step)
    case 'fetched': {
      const { copy } = step
      const isValid = stillHas(connectTo(copy.source).observe(), copy)
      return yield* endStream(db, copy, () => (isValid ? sealed(copy, copy.position) : voided(copy)))
    }
    case 'claim':
      if (db.rowsOf(step.keys).length > 0) throw new StepFailure('it has rows that no stream has brought')
      return db.storeCopy(step.keys, { ...keysOf(step.keys), state: 'void', shard: step.shard })
    case 'copy':
    case 'continue':
      return yield* follow(context, step)
    case 'start':
      return enable(db, step.copy, true)
    case 'complete':
      return db.storeCopy(step.copy, { ...step.copy, state: 'following' })
    case 'seal':
      return yield* seal(db, step.copy)
    case 'abandon':
      return yield* abandon(db, step.copy)
    case 'unfollow':
      if (!context.isReleased(step.copy)) return
      connectTo(step.copy.source).disk.slots.delete(step.copy.stream)
      return yield* step.copy.state === 'following' ? seal(db, step.copy) : abandon(db, step.copy)
    case 'release':
      if (!context.isReleased(step.copy)) return
      yield* abandon(db, step.copy)
      return hasStream(step.copy) && connectTo(step.copy.source).disk.slots.delete(step.copy.stream)
    case 'forget':
      yield* purge(context, step.copy)
      return db.storeCopy(step.copy, undefined)
    case 'list':
      return list(db, step)
    case 'unlisted':
      note(db, step.copy, 'unlisted', [])
      if (step.keeps) return db.storeCopy(step.copy, { ...step.copy, was: undefined, isKept: true })
      return db.storeCopy(step.copy, voided(step.copy, step.successor && startOf(step.successor)))
    case 'save': {
      const owner = connectTo(step.peer)
      const own = db.rowsOf(step.copy).filter((row) => !owner.disk.rows.has(row))
      if (own.length > 0) note(db, step.copy, 'saved', own, JSON.stringify(step.at))
      return db.storeCopy(step.copy, voided(step.copy, step.term && startOf(step.term)))
    }
    case 'settle':
      return settle(context, step)
    case 'stand':
      if (disk.boot.standing !== 'resumed') disk.boot.standing = step.standing
      return
    case 'publish':
      return disk.publications.add(step.name)
    case 'unpublish':
      return disk.publications.delete(step.name)
    case 'create-spare':
      return disk.slots.set(SPARE, disk.wal.length)
    case 'advance-spare':
      return disk.slots.set(SPARE, spareAt(db, step.lsn))
    case 'drop-slot':
      return disk.slots.delete(step.name)
    case 'tidy':
      for (const term of step.marks) for (const table of [disk.proofs, disk.marks]) table.delete(term)
      for (const term of step.terms) disk.terms.delete(term)
      return
    default:
      throw new Error(`the model has no step "${step.kind}"`)
  }
}

function begin({ db, local }: Context, { duty, from, continuable, synchronous }: Of<'begin'>): void {
  const { shard, rangeId, generation } = duty
  const { tables, timeline, nowMs } = local
  const [id, node, boot, base] = [newId(db), db.node, db.disk.boot.id, from?.position]
  const both = { ...keysOf(duty), shard, tables, history: { ...from?.history, ...(base && { [base.node]: base }) } }
  const first = { term: id, epoch: 0, n: (base?.n ?? 0) + 1 }
  const start = { base, boot, lsn: db.disk.wal.length, beganMs: nowMs, openedEpoch: 0 }
  db.disk.terms.set(id, { ...both, ...start, id, node, rangeId, generation, continuable, synchronous })
  const unset = { barrier: null, ended: false, synchronous: null, timeline: null, level: 0, freezes: 0, frozenAt: null }
  db.commit({ isNew: true, mark: { ...FORM, ...unset, ...first, shard, wallMs: db.clock.nowMs, boot, priorBoot: '' } })
  db.storeCopy(duty, { ...both, state: 'leading', timeline, position: { ...first, node, generation, wallMs: nowMs } })
}

function* purge({ db, onDeleted }: Context, keys: KeyRange): Work {
  const deleted = db.rowsOf(keys)
  db.commit({ deleted })
  onDeleted(deleted)
  yield
}

function spareAt({ disk }: Database, lsn: number): number {
  if ((disk.slots.get(SPARE) ?? Infinity) > lsn) throw new StepFailure('the spare slot has passed')
  return lsn
}

function* follow(context: Context, { kind, term }: Of<'copy' | 'continue'>): Work {
  const { node, id, lsn, history } = term
  const stream = streamName(id, tagOf(context.db.node))
  if (kind === 'copy') yield* purge(context, term)
  const owner = context.connectTo(node)
  owner.disk.slots.set(stream, kind === 'copy' ? owner.disk.wal.length : spareAt(owner, lsn))
  yield
  const position = { ...startOf(term), slot: stream }
  attach(context, term, { state: kind === 'copy' ? 'copying' : 'following', position, history, stream, source: node })
}

function* fetchRows(context: Context, { duty, peer, from: { position, history } }: Of<'fetch'>): Work {
  const stream = streamName(newId(context.db), tagOf(context.db.node))
  yield* purge(context, duty)
  const { disk } = context.connectTo(peer)
  disk.publications.add(publicationName(duty))
  disk.slots.set(stream, disk.wal.length)
  yield
  attach(context, duty, { state: 'fetching', position, history, stream, source: peer })
}

function attach(
  { db, local: { tables, timeline }, connectTo }: Context,
  { start, end, shard }: Pick<Copy, 'start' | 'end' | 'shard'>,
  copy: Pick<StreamCopy, 'state' | 'position' | 'history' | 'stream' | 'source'>,
): void {
  const { streams, marks, proofs } = db.disk
  const [keys, source, isCopied] = [{ start, end, shard }, connectTo(copy.source).node, copy.state === 'following']
  if (streams.has(copy.stream)) throw new StepFailure('the subscription exists')
  streams.set(copy.stream, { source, keys, publication: publicationName(keys), enabled: false, isCopied })
  proofs.delete(copy.position.term)
  for (const { term } of marks.values().filter((mark) => mark.shard === shard)) {
    proofs.delete(term)
    if (!isCopied) marks.delete(term)
  }
  db.storeCopy(keys, { ...keys, ...copy, tables, timeline, failover: false })
}

function enable(db: Database, copy: StreamCopy, enabled: boolean): void {
  const stream = db.disk.streams.get(copy.stream)
  if (stream) stream.enabled = enabled
  db.workers.delete(copy.stream)
}

function* endStream(db: Database, copy: StreamCopy, next: (position: Position) => Copy): Work {
  enable(db, copy, false)
  yield
  const [state, stream] = [db.observe(), db.disk.streams.get(copy.stream)]
  const position = {
    ...positionOf(state, copy),
    ...(stream?.origin !== undefined && { lsn: stream.origin }),
    ...((stream === undefined || isDoubted(state, copy)) && { doubted: true }),
    ...(markOf(state, copy.position.term)?.difference && { differs: true }),
  }
  db.disk.streams.delete(copy.stream)
  db.storeCopy(copy, next(position))
}

function sealed({ start, end, shard, history, tables, timeline }: StreamCopy, position: Position): Copy {
  return { state: 'sealed', start, end, shard, history, tables, timeline, position }
}

const seal = (db: Database, copy: StreamCopy): Work => endStream(db, copy, (at) => sealed(copy, at))

function* abandon(db: Database, copy: Copy): Work {
  if (hasStream(copy)) yield* endStream(db, copy, (at) => voided(copy, copy.state === 'fetching' ? undefined : at))
  else if (copy.state !== 'void') db.storeCopy(copy, voided(copy, copy.position))
}

function note(db: Database, copy: Copy, kind: Entry['kind'], rows: readonly Row[], savedAt?: string): void {
  db.disk.lost.push({ shard: copy.shard, keys: keysOf(copy), kind, rows, savedAt, atMs: db.clock.nowMs })
}

function list(db: Database, { copy, successor, from, unchanged, gap }: Of<'list'>): void {
  const { wal, slots } = db.disk
  const first = !from ? wal.length : from.slot === undefined ? spareAt(db, from.lsn) : slots.get(from.slot)
  if (first === undefined) throw new StepFailure('the slot does not exist')
  const marks = wal.slice(first).filter(({ mark }) => mark && mark.term === from?.marks?.term.id)
  const commits = wal.slice(Math.max(first, from?.lsn ?? 0))
  const rows = commits.flatMap(({ inserted = [] }) => inserted).filter((row) => isIn(copy, row))
  const named = { ...copy, shard: successor.shard }
  if (rows.length > 0) note(db, named, 'listed', rows)
  if (gap !== undefined || marks.length < (from?.marks?.count ?? 0)) {
    note(db, named, 'unlisted', [])
    db.storeCopy(copy, { ...named, state: 'kept' })
  } else if (rows.length === 0 && unchanged) db.storeCopy(copy, { ...copy, state: 'sealed', position: unchanged })
  else db.storeCopy(copy, voided(named, startOf(successor)))
}

function settle({ db, onDeleted }: Context, { shard, at, isKnown }: Of<'settle'>): void {
  const { disk } = db
  const settled = disk.lost.filter((entry) => entry.shard === shard && entry.savedAt === at)
  for (const entry of settled) entry.savedAt = undefined
  if (isKnown) disk.lost = disk.lost.filter((entry) => !settled.includes(entry))
  onDeleted(settled.flatMap(({ rows }) => rows))
  if (!disk.lost.some((entry) => entry.shard === shard && entry.kind !== 'listed')) db.releaseKept(shard)
}
