// The state machine of a client session in the proxy. The phase decides what happens to the next message in each direction.
// Most phases exist because the fence, a database's check of tenant ownership, can refuse a write, so that the transaction
// has to be replayed in the owner's database. A batch is what a client sends up to a Sync, or one Query.

import type { Key } from '@meridian/topology'
import type { AbortedTransaction } from './aborted-transaction.ts'
import type { Recording } from './replay/recording.ts'
import type { Replay } from './replay/replay.ts'

/** The fence has refused a write, and the transaction is to run again at the owner of this key. */
export interface Reroute {
  readonly key: Key
  readonly isGlobal: boolean
  /** The transaction stays where it is. It waits until the `home` takes writes, or has met a `copy` that has caught up since. */
  readonly staysFor?: 'home' | 'copy'
  /** The whole ErrorResponse. */
  readonly error: Buffer
}

/** The phases in which a session can continue after the proxy has done work of its own. */
export type Resumed =
  /** Messages pass in both directions. */
  | { readonly name: 'passing' }
  /** The client knows of a BEGIN that no database has: the next statement may name the tenant. */
  | { readonly name: 'begun'; readonly begun: Recording }
  /** Recorded messages are sent again. The responses that the client has got already are compared, and dropped. */
  | { readonly name: 'replaying'; readonly replay: Replay }
  /** The transaction is rolled back. The proxy answers in place of the database until the client ends it. */
  | { readonly name: 'aborted'; readonly aborted: AbortedTransaction }

export type Phase =
  | Resumed
  /** The fence has refused a batch. Its response is kept back until it is known whether the batch is repeated. */
  | { readonly name: 'refused' }
  /** The responses of a transaction are kept back, to play it again at another owner. */
  | { readonly name: 'rerouting'; readonly reroute: Reroute }
  /** The proxy itself waits, or works with a database. The client waits. */
  | { readonly name: 'aside'; readonly next: Resumed }
  /** A batch was sent to the tenant's new owner, and waits there for the fence to open. */
  | { readonly name: 'ahead'; readonly hasRun: Promise<boolean> }
  /** A transaction has ended, and its last responses are held back until replication has caught up. */
  | { readonly name: 'committed' }
  /** The transaction has lost the right to use its database, and is being rolled back there. */
  | { readonly name: 'aborting'; readonly aborted: AbortedTransaction }
  | { readonly name: 'ended' }

export type PhaseName = Phase['name']

export const PASSING = { name: 'passing' } as const

/** The phases that may follow each phase. `ended` may follow any. */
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

/**
 * Returns the next phase. An ended session stays so, because work that was under way may still report.
 *
 * @throws Error if the table forbids the step
 */
export function transition(from: Phase, to: Phase): Phase {
  if (from.name === 'ended') return from
  if (to.name === 'ended' || TRANSITIONS[from.name].includes(to.name)) return to
  throw new Error(`a session cannot go from the phase ${from.name} to ${to.name}`)
}

/** Whether the proxy is doing work of its own, and takes no message of the client. */
export const isBusy = ({ name }: Phase): boolean =>
  name === 'aside' || name === 'ahead' || name === 'committed' || name === 'aborting'

/** Whether responses are held back from the client. */
export const holdsResponsesBack = ({ name }: Phase): boolean =>
  name === 'refused' || name === 'rerouting' || name === 'committed'

/** Returns the phase itself or, for `aside`, the phase that will follow. */
export const resumed = (phase: Phase): Phase => (phase.name === 'aside' ? phase.next : phase)

export function abortedIn(phase: Phase): AbortedTransaction | undefined {
  const found = resumed(phase)
  return found.name === 'aborting' || found.name === 'aborted' ? found.aborted : undefined
}
