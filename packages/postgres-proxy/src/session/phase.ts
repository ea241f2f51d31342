import type { Key } from '@meridian/topology'
import type { AbortedTransaction } from './aborted-transaction.ts'
import type { Recording } from './replay/recording.ts'
import type { Replay } from './replay/replay.ts'

/** The fence has refused a transaction's first write, which belongs to the owner of this key. */
export interface Reroute {
  readonly key: Key
  readonly isGlobal: boolean
  /** The whole ErrorResponse. */
  readonly error: Buffer
}

/** The phases in which a session goes on after the proxy has worked aside. */
export type Resumed =
  /** Messages pass in both directions. */
  | { readonly name: 'passing' }
  /** The client knows of a BEGIN that no database has: the next statement may name the tenant. */
  | { readonly name: 'begun'; readonly begun: Recording }
  /** Recorded messages are sent again. The answers that the client has got already are compared, and dropped. */
  | { readonly name: 'replaying'; readonly replay: Replay }
  /** The transaction is rolled back. The proxy answers in place of the database until the client ends it. */
  | { readonly name: 'aborted'; readonly aborted: AbortedTransaction }

export type Phase =
  | Resumed
  /** The fence has refused a batch. Its answer is kept back until it is known whether the batch is repeated. */
  | { readonly name: 'refused' }
  /** The answers of a transaction are kept back, to play it again at another owner. */
  | { readonly name: 'rerouting'; readonly reroute: Reroute }
  /** The proxy itself waits, or works with a database. The client waits. */
  | { readonly name: 'aside'; readonly next: Resumed }
  /** A batch waits in the new owner's database for its fence. */
  | { readonly name: 'ahead'; readonly hasRun: Promise<boolean> }
  /** A transaction has ended, and its last answers are kept back for a wait. */
  | { readonly name: 'committed' }
  /** The transaction has lost its permit, and is being stopped in the database. */
  | { readonly name: 'aborting'; readonly aborted: AbortedTransaction }
  | { readonly name: 'ended' }

export type PhaseName = Phase['name']

export const PASSING = { name: 'passing' } as const

/** The phases that may follow each. Any may end. */
export const TRANSITIONS: Readonly<Record<PhaseName, readonly PhaseName[]>> = {
  passing: ['begun', 'refused', 'rerouting', 'aside', 'committed', 'aborting'],
  begun: ['replaying', 'aside'],
  replaying: ['passing', 'aside', 'aborting'],
  refused: ['passing', 'aborting'],
  rerouting: ['passing', 'aborting'],
  aside: ['passing', 'begun', 'replaying', 'aborted', 'ahead'],
  ahead: ['aside'],
  committed: ['passing', 'begun'],
  aborting: ['passing', 'aborted'],
  aborted: ['passing', 'aside'],
  ended: [],
}

/** An ended session stays so, because work that was under way may still report. @throws Error if the table forbids the step */
export function transition(from: Phase, to: Phase): Phase {
  if (from.name === 'ended') return from
  if (to.name === 'ended' || TRANSITIONS[from.name].includes(to.name)) return to
  throw new Error(`a session cannot go from the phase ${from.name} to ${to.name}`)
}

/** The proxy works by itself, and takes no message of the client. */
export const isBusy = ({ name }: Phase): boolean =>
  name === 'aside' || name === 'ahead' || name === 'committed' || name === 'aborting'

/** The client does not get the answers yet. */
export const keepsAnswers = ({ name }: Phase): boolean =>
  name === 'refused' || name === 'rerouting' || name === 'committed'

/** The phase, or that which follows the work aside. */
export const resumed = (phase: Phase): Phase => (phase.name === 'aside' ? phase.next : phase)

export function abortedIn(phase: Phase): AbortedTransaction | undefined {
  const found = resumed(phase)
  return found.name === 'aborting' || found.name === 'aborted' ? found.aborted : undefined
}
