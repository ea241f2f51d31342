import type { KeyRange, NodeId } from '@meridian/topology'
import { holds, keysOf, minus } from '../db/key-sets.ts'
import { steadyPublication } from '../stored/names.ts'
import { isTerm } from '../stored/state-queries.ts'
import type { DatabaseState, History, HomeProgress, Mark, Position, StillCopy, Term } from '../stored/state.ts'
import type { Duty } from './plan/step.ts'

// How terms change at a mark, and what that mark tells the standbys. Pure.

export interface News {
  /**
   * - `terms`: these terms have begun, or have another shard, token or barrier.
   * - `handover`: the steady stream takes the copies of these terms from a temporary one.
   * - `leave`: the stream stops sending these keys.
   */
  readonly kind: 'terms' | 'handover' | 'leave'
  readonly items: readonly NewsItem[]
}

export interface NewsItem extends KeyRange {
  readonly copy?: Pick<Term, 'shard' | 'position' | 'history'>
  /** Where the rows stood still until now. */
  readonly from?: Position | undefined
  /** The databases that get all its changes from here on. For `leave`, those that do not. */
  readonly to: readonly NodeId[]
}

export interface TermChange {
  readonly term: Term
  readonly from?: Position | undefined
}

/** The mark at which terms change. */
export interface Moment extends Pick<Mark, 'n' | 'wallMs' | 'boot' | 'lsn' | 'tables'> {
  readonly node: NodeId
  /** For the terms and barriers that begin there. */
  readonly id: string
}

type Token = Pick<Position, 'generation' | 'epoch'>

function positionAt({ node, n, wallMs, boot, lsn }: Moment, term: string, { generation, epoch }: Token): Position {
  return { node, term, generation, epoch, n, wallMs, boot, lsn }
}

const barrierOf = ({ position }: Term): Position | undefined => (position.barrier === undefined ? undefined : position)

/** Makes the parts the running terms of a duty. Keys without a part begin empty. */
export function led(at: Moment, duty: Duty, parts: readonly (Term | StillCopy)[]): TermChange[] {
  const label = { state: 'leading', shard: duty.shard, tables: at.tables } as const
  const since = positionAt(at, at.id, duty)
  const begun = (keys: KeyRange, history: History, base?: Position): TermChange => ({
    term: { ...keysOf(keys), ...label, position: since, since, history, base },
    from: base,
  })
  const continued = (part: Term | StillCopy): TermChange =>
    isTerm(part)
      ? { term: { ...part, ...label, position: positionAt(at, part.position.term, duty) }, from: barrierOf(part) }
      : begun(part, { ...part.history, [part.position.node]: part.position }, part.position)
  return [...parts.map(continued), ...minus([keysOf(duty)], parts).map((keys) => begun(keys, {}))]
}

/** Gives a drained term a barrier. One that it has stays, because its rows have not changed. */
export function barred(at: Moment, term: Term, state: Term['state'], token: Token = term.position): TermChange {
  const position = { ...positionAt(at, term.position.term, token), barrier: term.position.barrier ?? at.id }
  return { term: { ...term, state, position, tables: at.tables }, from: barrierOf(term) }
}

/** The barrier of a transfer. */
export function frozen(at: Moment, term: Term, duty: Duty, home: HomeProgress | undefined): TermChange {
  const change = barred(at, term, 'leading', duty)
  return home ? { ...change, term: { ...change.term, position: { ...change.term.position, home } } } : change
}

/** One term in place of those of a duty. No other database may need their histories any more. */
export function merged(at: Moment, duty: Duty, parts: readonly Term[]): TermChange {
  const latest = parts.map(({ since }) => since).reduce((a, b) => (a.n < b.n ? b : a))
  const generation = parts.reduce((least, { since }) => Math.min(least, since.generation), Infinity)
  const history: Partial<Record<NodeId, Position>> = {}
  for (const had of parts.flatMap((part) => Object.values(part.history).flatMap((each) => each ?? []))) {
    const known = history[had.node] ?? had
    history[had.node] = {
      ...(known.wallMs > had.wallMs ? known : had),
      generation: Math.max(known.generation, had.generation),
    }
  }
  const [position, since] = [positionAt(at, at.id, duty), { ...latest, generation }]
  return {
    term: {
      ...keysOf(duty),
      state: 'leading',
      shard: duty.shard,
      tables: at.tables,
      position,
      since,
      history,
      isMerged: true,
    },
  }
}

export function itemOf({ filters }: DatabaseState, { term, from }: TermChange): NewsItem {
  const { shard, position, history } = term
  const sending = filters.filter(
    ({ name, reader, settled }) => name === steadyPublication(reader) && holds(settled, term),
  )
  return { ...keysOf(term), copy: { shard, position, history }, from, to: sending.map(({ reader }) => reader) }
}
