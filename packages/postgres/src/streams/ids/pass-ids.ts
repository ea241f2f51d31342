import { MeridianError } from '@meridian/topology'
import { rows, transaction, value } from '../../db/connection.ts'
import { furthest } from '../../stored/sequence-layout.ts'
import type { Position } from '../../stored/state.ts'
import type { StepContext } from '../steps/context.ts'
import { findHighestIds } from './highest-ids.ts'
import {
  skipValues,
  skipValuesOfAll,
  jump,
  OF_THIS_SCHEMA,
  readIdSequences,
  stepsTo,
  whyStuck,
} from './id-sequences.ts'
import type { IdSequence } from './id-sequences.ts'

/** Up to `few` steps, `nextval` is as quick as `ALTER SEQUENCE`. `most` steps take about a second. */
const STEPS = { few: 20_000n, most: 2_000_000n }
const LAST_WAIT = '1s'
/** If its tables cannot be scanned in time, a sequence skips this many steps, but at most this fraction of its remaining values. */
const MARGIN = { steps: 1_000_000n, partOfRoom: 100n }

type Context = Pick<StepContext, 'db' | 'clock' | 'log'>

/**
 * Prevents a tenant's ids from going back after a move. If the former owner generated 4,817 and this database is at 34, a
 * reader of `WHERE id > 4817` would miss new rows. So before a range opens here, each sequence advances past the ids of the
 * former owners, at its own offset. In a planned move, the owner sends its last values with the barrier, the position at
 * which it stopped writes. After a failover, the tables are scanned instead.
 *
 * @param bases the positions of the former owners up to which this database has their rows
 */
export async function passIds(context: Context, bases: readonly Position[]): Promise<void> {
  const { db, clock, log } = context
  const sequences = bases.length === 0 ? [] : await readIdSequences(db)
  if (sequences.length === 0) return
  const reports = await rows<{ source: string; n: number }>(
    db,
    `select source, n::float8 from meridian.drawn where ${OF_THIS_SCHEMA}`,
  )
  const isReported = ({ node, n, barrier }: Position): boolean =>
    barrier !== undefined && reports.some((each) => each.source === node && each.n >= n)
  const highest = bases.every(isReported) ? undefined : await findHighestIds(db, sequences, clock)
  const unread = highest?.unread ?? []
  if (unread.length > 0)
    log.warn(
      { tables: unread.map(({ table }) => table) },
      'the highest ids were not found in time, so the sequences skip a margin',
    )
  const smallGaps = new Map<IdSequence, bigint>()
  for (const sequence of sequences) {
    const margin = unread.some(({ name }) => name === sequence.name) ? endOfMargin(sequence) : undefined
    const known = [sequence.reported, highest?.floors.get(sequence.name), margin].filter((id) => id !== undefined)
    if (known.length === 0) continue
    const floor = furthest(sequence.step, known)
    const [why, steps] = [whyStuck(sequence, floor), stepsTo(sequence, floor)]
    if (why !== undefined) log.warn({ reason: why }, 'a sequence was not moved on')
    else if (steps > STEPS.few || sequence.cache > 1n) await advanceSequence(context, sequence, floor)
    else if (steps > 0n) smallGaps.set(sequence, floor)
  }
  if (smallGaps.size > 0) await skipValuesOfAll(db, smallGaps, LAST_WAIT)
}

function endOfMargin({ reported, next, step, top }: IdSequence): bigint {
  const known = reported ?? next - step
  const [margin, share] = [MARGIN.steps * step, (top - known) / MARGIN.partOfRoom]
  return known + (margin < share ? margin : share)
}

/** Advances one sequence that is far behind or caches values: by `setval` if it can be locked, and else by `nextval`. */
export async function advanceSequence(
  { db, log }: Omit<Context, 'clock'>,
  sequence: IdSequence,
  floor: bigint,
): Promise<void> {
  const { name } = sequence
  const steps = stepsTo(sequence, floor)
  if ((await jump(db, sequence, floor)) || steps === 0n) return
  if (steps > STEPS.most) {
    if (await jump(db, sequence, floor, LAST_WAIT)) return
    // Terminate the sessions that block the lock: an error for a few transactions is better than a range without writes.
    const sessions = await value<number>(db, END_HOLDERS, [name])
    if (sessions) log.warn({ sequence: name, sessions }, 'sessions ended: their transactions held up a sequence')
    if (await jump(db, sequence, floor, LAST_WAIT)) return
  }
  await transaction(db, () => skipValues(db, sequence, floor, STEPS.most), { lock_timeout: LAST_WAIT })
  if (steps > STEPS.most)
    throw new MeridianError(
      'UNAVAILABLE',
      `the sequence ${name} must skip many values, and the agent cannot alter it. ` +
        `End the transactions that have used it (see pg_locks), or let the agent's role own it`,
    )
}

/** Terminates the application's sessions whose open transactions have used the sequence `$1`. */
const END_HOLDERS = `
select count(pg_terminate_backend(pid))::int from pg_stat_activity a
where pid in (select pid from pg_locks where relation = $1::regclass and database = a.datid and granted and mode = 'RowExclusiveLock')
  and pg_has_role((select relowner from pg_class where oid = $1::regclass), 'usage') and application_name <> current_setting('application_name')
  and (current_setting('is_superuser')::boolean or not (select rolsuper from pg_roles where oid = usesysid))`
