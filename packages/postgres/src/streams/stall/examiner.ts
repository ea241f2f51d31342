import { LinkedAbort } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { codeOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { connectUntil } from '../../db/connections.ts'
import type { Connections } from '../../db/connections.ts'
import type { Peer } from '../../stored/peers.ts'
import type { Assignment } from '../plan/step.ts'
import type { Sides } from './trial.ts'

// Connections and pacing for trials. In a trial, a standby's agent applies rows from another region's database (a peer)
// in a transaction that it rolls back, to learn which row a subscription fails at, or whether that row still fails.

/** The dependencies of the classes that watch stalled subscriptions and retry tenants whose rows failed. */
export interface Examiner {
  readonly self: NodeId
  readonly connections: Connections
  readonly peers: ReadonlyMap<NodeId, Peer>
  readonly assignments: () => readonly Assignment[] | undefined
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
}

const TRIAL_MS_MAX = 600_000
/** A trial holds locks and leaves dead rows. The pause after it is `factor` times as long. */
export const PAUSE = { factor: 10, msMin: 2_000, msMax: 300_000 }

/** When the next trial may begin, after one that has just ended. */
export const afterPause = (clock: Clock, begunMs: number): number =>
  clock.nowMs() + Math.min(PAUSE.msMax, Math.max(PAUSE.msMin, PAUSE.factor * (clock.nowMs() - begunMs)))

/**
 * Runs a trial with connections to both databases. It is cancelled when `outdated` aborts, the peer goes silent, or
 * time runs out.
 *
 * @returns undefined if the trial failed or was cancelled
 */
export async function withSides<T>(
  { connections, log, signal }: Examiner,
  peer: Peer,
  outdated: AbortSignal,
  trial: (sides: Sides) => Promise<T>,
): Promise<T | undefined> {
  using done = new LinkedAbort(signal, outdated, peer.silence, AbortSignal.timeout(TRIAL_MS_MAX))
  try {
    const owner = await connectUntil(
      peer.address,
      { applicationName: 'meridian peer', statementTimeoutMs: TRIAL_MS_MAX },
      done.signal,
    )
    return await connections.use((db) => trial({ db, owner }), done.signal)
  } catch (error) {
    // Log only the code: the message may contain the application's values.
    if (!signal.aborted && !outdated.aborted) log.warn({ code: codeOf(error) }, 'a trial of rows has failed')
    return undefined
  } finally {
    done.abort(new Error('the trial has ended'))
  }
}
