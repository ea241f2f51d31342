import { rows } from '../../db/connection.ts'
import { durably } from '../../stored/durably.ts'
import { endOfUnseen, furthest } from '../../stored/sequence-layout.ts'
import type { StepContext } from '../steps/context.ts'
import { readAllSequences } from './id-sequences.ts'
import type { IdSequence } from './id-sequences.ts'
import { advanceSequence } from './pass-ids.ts'

// Prevents a database that has lost commits from generating their ids again, even if no other database has seen them.
//
// Example: a restricted tenant of eu-west gets board 4,817, and its share link is sent by mail. A promotion loses the board, and
// puts the sequence back. The next board, of another tenant, would get the same id, and the link would open it. Nobody knows how
// far the sequence had come, so it skips as many values as it can have generated in the lost time.

const DUE = `select meridian.now_ms() - ids_unseen_ms as "lostMs", id_floors as floors from meridian.restore
  where ids_unseen_ms is not null`

type Floors = Readonly<Partial<Record<string, string>>>

function floorOf({ next, step, top, reported }: IdSequence, lostMs: bigint): bigint {
  // The former primary may have followed another region's report.
  const last = furthest(step, [next - step, ...(reported !== undefined && reported <= top ? [reported] : [])])
  return endOfUnseen(last, step, top, lostMs)
}

/** Does nothing unless commits may have been lost since the last call. */
export async function skipUnseenIds(context: Pick<StepContext, 'db' | 'log'>): Promise<void> {
  const { db } = context
  const [due] = await rows<{ lostMs: string; floors: Floors | null }>(db, DUE)
  if (due === undefined) return
  const sequences = await readAllSequences(db)
  // The goals are stored first, so that a step that fails halfway does not use more values up with each attempt.
  const floors: Floors =
    due.floors ?? Object.fromEntries(sequences.map((it) => [it.name, String(floorOf(it, BigInt(due.lostMs)))]))
  await db.query('update meridian.restore set id_floors = $1', [floors])
  for (const sequence of sequences) {
    const floor = floors[sequence.name]
    if (floor !== undefined) await advanceSequence(context, sequence, BigInt(floor))
  }
  await durably(db, () => db.query('update meridian.restore set ids_unseen_ms = null, id_floors = null'))
}
