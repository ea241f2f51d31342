import { keyOfText, nodeId } from '@meridian/topology'
import type { Copy, Mark, Position } from '../src/stored/state.ts'
import { streamName } from '../src/stored/names.ts'
import type { News, NewsItem } from '../src/streams/news.ts'

// What a subscriber's trigger must do when the apply worker delivers a mark, a numbered heartbeat row. Both the real
// SQL and its model in the simulation must pass these cases.
//
// A stream is a subscription: the steady one between two databases, or a temporary one for a first copy, which passes
// its keys to the steady one at a handover mark. A copy is the subscriber's record of a key range. It is `following` a
// stream, or `sealed` at a position, and `doubted` if its rows may differ from the owner's. A mark may carry news, such
// as a barrier (the owner's last position before a move), or the position `from` which a new owner continues. A term is
// one period of ownership, a boot is one run of a server, and a hole is a gap in the marks.

export const [SELF, OWNER, FORMER] = [nodeId('self'), nodeId('owner'), nodeId('former')]
/** The steady stream from `OWNER`, a temporary one from there, and the steady one from `FORMER`. */
export const [STEADY, TEMPORARY, OTHER] = ['1', '2', '3'].map((id) => streamName(id.padStart(12, '0'), SELF))
export const NOW_MS = 1_000_000
/** Every stream has brought this mark, unless the case says otherwise. */
export const LAST = { n: 9, wallMs: NOW_MS, boot: 'boot', priorBoot: 'boot', lsn: 90, tables: 't', handover: null }

export interface StreamCase extends Partial<Pick<Mark, 'n' | 'wallMs' | 'handover'>> {
  readonly isStopped?: boolean
  /** This database was promoted after the stream began. */
  readonly isPromoted?: boolean
  /** The rows have been compared with the owner's since the stream's present apply worker started. */
  readonly isCompared?: boolean
}

export interface Outcome {
  /**
   * Whether the apply worker waits: `a while` for another stream, or `for the list` of transactions lost in a failover.
   */
  readonly waits: 'no' | 'a while' | 'for the list'
  readonly copies: readonly object[]
  /**
   * The number of the last stored mark. Like `isStopped` and `hasHole`, it describes the stream that brought the mark.
   */
  readonly n: number
  readonly isStopped: boolean
  readonly hasHole: boolean
}

export interface ReceiverCase {
  readonly copies: readonly Copy[]
  readonly streams?: Readonly<Record<string, StreamCase>>
  /** The stream that brings the mark. Default: `STEADY`. */
  readonly on?: string
  /** The fields in which the mark differs from the successor of `LAST`. */
  readonly mark?: object
  readonly news?: News
  /** Default: nothing waits or stops, the mark is stored, and the copies stay exactly as they are. */
  readonly outcome: Partial<Outcome>
}

const keys = (start: string, end: string) => ({ start: keyOfText(start), end: keyOfText(end) })
const KEYS = keys('a', 'z')
const at = (term: string, generation: number, more: Partial<Position> = {}): Position => ({
  node: term === 'old' ? FORMER : OWNER,
  term,
  generation,
  epoch: 1,
  n: 20,
  wallMs: 1,
  ...more,
})
const copy = (state: Copy['state'], position: Position, more: object = {}) =>
  ({ ...KEYS, state, shard: '1.0', position, history: {}, tables: 't', ...more }) as Copy
const item = (position: Position, more: Partial<NewsItem> = {}) =>
  ({ ...KEYS, copy: { shard: '1.0', position, history: {} }, to: [SELF], ...more }) as NewsItem
const terms = (...items: NewsItem[]): News => ({ kind: 'terms', items })

const [RUNNING, BARRIER] = [at('new', 2), at('new', 2, { barrier: 'b' })]
const OLD = at('old', 1, { barrier: 'a', lsn: 50 })
const following = copy('following', RUNNING, { stream: STEADY, source: OWNER })
const followingFormer = copy('following', at('old', 1), { stream: OTHER, source: FORMER })
const sealed = (position: object, more: object = {}) => ({ copies: [{ state: 'sealed', position, ...more }] })
const FOLLOWS = { copies: [{ state: 'following', stream: STEADY, source: OWNER, position: RUNNING }] }
/** The owner goes on from where the former one has stopped. */
const GOES_ON = terms(item(RUNNING, { from: OLD }))

const HANDOVER = { stream: TEMPORARY, n: 10 }
const handover = (temporary: StreamCase, outcome: Partial<Outcome>, term = 'new'): ReceiverCase => ({
  copies: [copy('copying', at(term, 2), { stream: TEMPORARY, source: OWNER })],
  streams: { [TEMPORARY]: { n: 10, handover: HANDOVER, isStopped: true, ...temporary } },
  mark: { handover: HANDOVER },
  news: { kind: 'handover', items: [item(RUNNING)] },
  outcome,
})

export const RECEIVER_CASES: Readonly<Record<string, ReceiverCase>> = {
  'a mark without news is stored': { copies: [following], outcome: {} },
  'a mark that skips one is refused, with its news': {
    copies: [following],
    mark: { n: 11 },
    news: terms(item(BARRIER)),
    outcome: { n: 9, isStopped: true, hasHole: true },
  },
  'a mark that follows another boot is refused': {
    copies: [following],
    mark: { priorBoot: 'other' },
    outcome: { n: 9, isStopped: true, hasHole: true },
  },
  'a temporary stream ignores news': { copies: [copy('sealed', OLD)], on: TEMPORARY, news: GOES_ON, outcome: {} },

  'a barrier seals a copy, which is then to be compared': {
    copies: [following],
    news: terms(item(BARRIER)),
    outcome: sealed(BARRIER, { unproven: {} }),
  },
  'a barrier seals a compared copy as it is': {
    copies: [following],
    streams: { [STEADY]: { isCompared: true } },
    news: terms(item(BARRIER)),
    outcome: sealed(BARRIER, { unproven: undefined }),
  },
  'a barrier doubts a copy of a promoted database': {
    copies: [following],
    streams: { [STEADY]: { isPromoted: true } },
    news: terms(item(BARRIER)),
    outcome: sealed({ doubted: true }),
  },
  'a barrier doubts a copy that was found to differ': {
    copies: [{ ...following, unproven: { difference: 'a row' } } as Copy],
    news: terms(item(BARRIER)),
    outcome: sealed({ doubted: true, differs: true }),
  },
  'a barrier seals only its own keys': {
    copies: [following],
    news: terms(item(BARRIER, keys('g', 'm'))),
    outcome: {
      copies: [
        { ...keys('a', 'g'), state: 'following' },
        { ...keys('g', 'm'), state: 'sealed' },
        { ...keys('m', 'z'), state: 'following' },
      ],
    },
  },
  'a copy that follows gets the new epoch': {
    copies: [following],
    news: terms(item(at('new', 2, { epoch: 2 }))),
    outcome: { copies: [{ state: 'following', position: { epoch: 2 } }] },
  },

  'a sealed copy follows from its barrier': { copies: [copy('sealed', OLD)], news: GOES_ON, outcome: FOLLOWS },
  'a sealed copy follows from its LSN': {
    copies: [copy('sealed', at('old', 1, { lsn: 50 }))],
    news: GOES_ON,
    outcome: FOLLOWS,
  },
  'a copy that follows from the place of a takeover is to be compared': {
    copies: [copy('sealed', at('old', 1, { lsn: 50 }))],
    news: terms(item(RUNNING, { from: at('old', 1, { lsn: 50 }) })),
    outcome: { copies: [{ ...FOLLOWS.copies[0], unproven: {} }] },
  },
  'a former owner follows from its barrier': { copies: [copy('retired', OLD)], news: GOES_ON, outcome: FOLLOWS },
  'a former owner compares its rows if the new owner began with rows that were not compared': {
    copies: [copy('retired', OLD)],
    news: terms(...GOES_ON.items.map((each) => ({ ...each, copy: each.copy && { ...each.copy, unproven: {} } }))),
    outcome: { copies: [{ ...FOLLOWS.copies[0], unproven: {} }] },
  },
  ...Object.fromEntries(
    Object.entries<Partial<ReceiverCase>>({
      'is at another place': { copies: [copy('sealed', at('old', 1, { barrier: 'x', lsn: 49 }))] },
      'has that LSN from another ownership': { copies: [copy('sealed', at('other', 1, { lsn: 50 }))] },
      'has that LSN from another boot': {
        copies: [copy('sealed', at('old', 1, { lsn: 50, boot: 'first' }))],
        news: terms(item(RUNNING, { from: at('old', 1, { lsn: 50, boot: 'second' }) })),
      },
      'is doubted': { copies: [copy('sealed', { ...OLD, doubted: true })] },
      'is of a later generation': { copies: [copy('sealed', { ...OLD, generation: 3 })] },
      'is set aside': { copies: [copy('sealed', OLD, { refusal: { tenant: 'a', table: 't', text: '' } })] },
      'has other tables': { copies: [copy('sealed', OLD, { tables: 'fewer' })] },
      'is kept for the quarantine': { copies: [copy('kept', OLD)] },
      'is void': { copies: [{ ...KEYS, state: 'void', shard: '1.0' } as Copy] },
      'the owner doubts': { news: terms(item(RUNNING, { from: { ...OLD, doubted: true } })) },
      'the stream will not keep current': { news: terms(item(RUNNING, { from: OLD, to: [] })) },
      'is in a promoted database': { streams: { [STEADY]: { isPromoted: true } } },
    }).map(([what, given]) => [
      `a copy that ${what} does not follow`,
      { copies: [copy('sealed', OLD)], streams: { [OTHER]: { n: OLD.n } }, news: GOES_ON, outcome: {}, ...given },
    ]),
  ),

  'news wait for the barrier that another stream is bringing': {
    copies: [followingFormer],
    news: GOES_ON,
    outcome: { waits: 'a while' },
  },
  'news do not wait for a stream that is silent': {
    copies: [followingFormer],
    streams: { [OTHER]: { wallMs: NOW_MS - 60_000 } },
    news: GOES_ON,
    outcome: {},
  },
  'news do not wait for a stream that has passed the barrier': {
    copies: [followingFormer],
    streams: { [OTHER]: { n: OLD.n } },
    news: GOES_ON,
    outcome: {},
  },
  'news of a takeover wait for the end of the former stream': {
    copies: [followingFormer],
    streams: { [OTHER]: { wallMs: NOW_MS - 60_000 } },
    news: terms(item(RUNNING, { from: at('old', 1, { lsn: 50 }) })),
    outcome: { waits: 'a while' },
  },
  'news of a takeover wait until the former owner has listed what is lost': {
    copies: [copy('leading', at('old', 1, { lsn: 50 }))],
    news: terms(item(RUNNING, { from: at('old', 1, { lsn: 50 }) })),
    outcome: { waits: 'for the list', n: 9 },
  },

  'a stream stops if its sender writes keys that this database has taken over': {
    copies: [copy('leading', at('own', 3))],
    news: terms(item(RUNNING)),
    outcome: { isStopped: true },
  },
  'a stream also stops if the ownership after that takeover has ended': {
    copies: [copy('retired', at('own', 3))],
    news: terms(item(RUNNING)),
    outcome: { isStopped: true },
  },
  'a stream goes on if its sender has ended its writes to those keys': {
    copies: [copy('leading', at('own', 3))],
    news: terms(item(BARRIER)),
    outcome: {},
  },

  'a copy that the stream leaves is sealed at that mark, and doubted': {
    copies: [following],
    news: { kind: 'leave', items: [{ ...KEYS, to: [SELF] }] },
    outcome: sealed({ term: 'new', n: 10, lsn: 100, doubted: true }),
  },
  'a stream that leaves another reader leaves this copy alone': {
    copies: [following],
    news: { kind: 'leave', items: [{ ...KEYS, to: [FORMER] }] },
    outcome: {},
  },
  'a stream does not leave the copy of another stream': {
    copies: [followingFormer],
    news: { kind: 'leave', items: [{ ...KEYS, to: [SELF] }] },
    outcome: {},
  },

  'a temporary stream stops at its handover': {
    copies: [],
    on: TEMPORARY,
    mark: { handover: HANDOVER },
    outcome: { isStopped: true },
  },
  'the steady stream takes a first copy that has stopped at the handover': handover(
    {},
    { copies: [{ ...FOLLOWS.copies[0], unproven: {} }] },
  ),
  // A stream does not stop at its first mark.
  'no handover of a stream that still runs': handover({ isStopped: false }, { waits: 'a while' }),
  'no handover of a stream that runs past it': handover({ n: 11, isStopped: false }, { waits: 'a while' }),
  'no handover of a stream that has stopped later': handover({ n: 11 }, {}),
  'no handover of a stream from before a promotion': handover({ isPromoted: true }, {}),
  'no handover of a copy of another ownership': handover({}, {}, 'old'),
}
