import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { keysOf } from '../../db/key-sets.ts'
import type {
  Copy,
  FilledCopy,
  History,
  Mark,
  Position,
  Stream,
  StreamCopy,
  Ownership,
  VoidCopy,
} from '../../stored/state.ts'

// Reads the replication records that release 0.4.0 has stored in a database, and translates them for an upgrade. It writes
// nothing.
//
// A copy describes the database's rows of a shard (a range of tenants), and an ownership, or term, is the time in which one
// database writes them. In 0.4.0, each shard had its own ownership. Each ownership had its own heartbeat row (mark) and
// publication, and a subscription (stream) at each standby, named after the ownership.

interface OldOwnership extends KeyRange {
  readonly id: string
  readonly node: NodeId
  readonly generation: number
  /** After a split, a position in another ownership of the same database. */
  readonly base?: Position
  readonly history: History
  readonly lsn: number
  readonly beganMs: number
}

interface OldRows extends KeyRange, Pick<FilledCopy, 'position' | 'history' | 'tables'> {
  readonly shard: ShardId
  readonly timeline: string
}

interface OldStreamCopy extends OldRows, Pick<StreamCopy, 'state' | 'stream' | 'source'> {
  readonly failover: boolean
  readonly freezes?: number
}

type OldCopy = VoidCopy | OldStreamCopy | (OldRows & { readonly state: Ownership['state'] | 'sealed' | 'kept' })

interface OldState {
  readonly copies: readonly OldCopy[]
  readonly ownerships: readonly OldOwnership[]
  readonly marks: readonly (Pick<Mark, 'n' | 'wallMs' | 'barrier'> & Pick<Position, 'term' | 'epoch'>)[]
}

const OLD_STATE = `select json_build_object(
  'copies', array(select document from meridian.copy order by start_key),
  'ownerships', array(select document from meridian.term),
  'marks', array(select json_build_object('term', term, 'epoch', epoch, 'n', n, 'wallMs', wall_ms, 'barrier', barrier) from meridian.mark))`

interface Converted {
  readonly copies: readonly Copy[]
  readonly streams: readonly Stream[]
  /** The ids of this database's ownerships. */
  readonly ownerships: readonly string[]
}

/** The state of 0.4.0 in the present form. Undefined: the database has none. */
export async function readOldRecords(db: Database): Promise<Converted | undefined> {
  const old = (await value(db, `select to_regclass('meridian.term')`))
    ? await value<OldState>(db, OLD_STATE)
    : undefined
  if (old === undefined) return undefined
  const streams = old.copies.filter((copy) => 'stream' in copy).map(streamOf)
  return {
    copies: old.copies.map((copy) => copyOf(old, copy)),
    streams,
    ownerships: old.ownerships.map(({ id }) => id),
  }
}

function streamOf(copy: OldStreamCopy): Stream {
  const { stream: name, source, tables, timeline, failover, freezes = 0 } = copy
  const kind = copy.state === 'fetching' ? 'fetch' : 'temporary'
  return { name, source, kind, tables, timeline, freezes, failover, madeMs: 0 }
}

function copyOf(old: OldState, copy: OldCopy): Copy {
  if (copy.state === 'void') return copy
  const { shard, position, history, tables } = copy
  const filled = { ...keysOf(copy), shard, position, history, tables }
  if ('stream' in copy) return { ...filled, state: copy.state, stream: copy.stream, source: copy.source }
  const { state } = copy
  if (state === 'sealed' || state === 'kept') return { ...filled, state }
  const mark = state === 'leading' ? old.marks.find(({ term }) => term === position.term) : undefined
  const last = mark && { ...mark, barrier: mark.barrier ?? undefined }
  return { ...filled, state, position: { ...position, ...last }, since: position, ...startOf(old, position.term) }
}

/** Where an ownership began. In 0.4.0 a split began new ownerships, so this follows them back to the first one. */
function startOf(old: OldState, id: string | undefined): Pick<Ownership, 'since' | 'base' | 'history'> | undefined {
  const ownership = old.ownerships.find((each) => each.id === id)
  if (ownership === undefined) return undefined
  const { node, generation, base, history, lsn, beganMs } = ownership
  const since = { node, term: ownership.id, generation, epoch: 0, n: base?.n ?? 0, wallMs: beganMs, lsn }
  return startOf(old, base?.term) ?? { since, base, history }
}
