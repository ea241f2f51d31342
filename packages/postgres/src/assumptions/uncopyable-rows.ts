import { messageOf } from '@meridian/topology'
import type { Database } from '../db/connection.ts'
import type { Watch } from '../pulse/watch.ts'
import { writerFindings } from '../setup/check/replication-findings.ts'
import { notValidWarnings } from '../setup/row-constraints.ts'
import type { Session } from '../streams/session.ts'

// Warns of rows that might never reach another region. Meridian's subscriptions skip rows that were written under a
// replication origin, as by a user's own subscription. And an initial copy fails at an old row that violates a NOT
// VALID constraint.

const POLL_EVERY_MS = 5_000

/** Describes the subscriptions, replication origins and NOT VALID constraints that can keep rows from reaching a standby. */
export async function uncopyableRowNotes(db: Database): Promise<string[]> {
  const writers = await writerFindings(db)
  return [
    ...writers.map(({ subject, message }) => `the ${subject} ${message.replace(/\.$/, '')}`),
    ...(await notValidWarnings(db)),
  ]
}

/** Polls {@link uncopyableRowNotes} for the agent's status, because these objects can appear after `install`. */
export class UncopyableRowWatch {
  notes: readonly string[] = []

  watchOf(session: Pick<Session, 'forSteps'>): Watch {
    return {
      name: 'the subscriptions and constraints',
      inputs: ['uncopyableRows'],
      pauseMs: () => POLL_EVERY_MS,
      poll: async (signal) => {
        try {
          this.notes = await session.forSteps.use(uncopyableRowNotes)
          return this.notes.length > 0 ? 'unfinished' : 'settled'
        } catch (error) {
          signal.throwIfAborted()
          this.notes = [`the subscriptions and constraints cannot be checked: ${messageOf(error)}`]
          return 'unfinished'
        }
      },
    }
  }
}
