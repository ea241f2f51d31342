import { aborted } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { EMPTY_KEY, messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { tenantAtOrAbove } from '../db/keys.ts'
import { quoteText } from '../db/quoting.ts'
import { durably } from '../stored/durably.ts'
import { COLUMNS_MAX, SEQUENCE_FEEDS } from '../stored/sql/sequence-sql.ts'
import { isLockFailure, LOCK_TIMEOUT } from '../stored/table-locks.ts'
import type { Assignment } from '../streams/plan/step.ts'
import type { Session } from '../streams/session.ts'

// Keeps the insert of a new tenant from bouncing between regions when a sequence generates the tenant's id.
//
// Example: us-east owns the tenants below 1000, and eu-west the last range, from 1000 on. us-east generates 1009 and
// refuses the row, so the proxy repeats the insert in eu-west. If the sequence there generates 18, eu-west refuses too.
// That ends only where a database generates an id of its own, so the owner of the last range raises its sequences into that
// range.

const POLL_EVERY_MS = 250
/** The interval between checks while the ranges stay the same. Then only a new table or a `setval` changes anything. */
const AGAIN_MS = 5_000

/** The sequences that feed a tenant column, with the highest value that all their columns can hold. */
const SEQUENCES = `
with feeds as (${SEQUENCE_FEEDS})
select seqrelid::regclass::text as name, seqincrement as step,
  least(seqmax, ${COLUMNS_MAX}) as max
from feeds f join pg_sequence on seqrelid = sequence join pg_attribute on (attrelid, attnum) = (f.relation, number)
  join pg_type y on y.oid = atttypid left join meridian.listed_table t on t.relation = f.relation and tenant_column = attname
where seqincrement > 0 group by seqrelid, seqincrement, seqmax having count(t.relation) > 0`

/** Returns the key from which this database owns all higher tenants, or undefined if it does not own the last range. */
function startOfOwnedTail(assignments: readonly Assignment[]): Key | undefined {
  // Walk backwards through adjacent shards that this database writes. As an end, the empty key means no upper bound.
  let start: Key | undefined
  for (
    let at = assignments.length - 1;
    assignments[at]?.role === 'leader' && assignments[at]?.end === (start ?? EMPTY_KEY);
    at--
  )
    start = assignments[at]?.start
  return start
}

/**
 * Advances each sequence of a tenant column to `floor` or above. It keeps its remainder modulo its increment, which
 * separates the regions' ids.
 *
 * @returns a message for each sequence that cannot go so high
 */
export async function raiseSequences(db: Database, floor: bigint): Promise<string[]> {
  const obstacles: string[] = []
  for (const { name, step, max } of await rows<Record<'name' | 'step' | 'max', string>>(db, SEQUENCES)) {
    const next = `(last_value::numeric + is_called::int * ${step})`
    const wanted = `select ${next} + (div(${floor} - ${next} - 1, ${step}) + 1) * ${step} as first from ${name} where ${next} < ${floor}`
    const first = await value<string>(db, wanted)
    if (first === undefined) continue
    if (BigInt(first) > BigInt(max)) {
      obstacles.push(
        `the sequence ${name} cannot reach the last range, which begins at ${floor}, so new tenants may be refused. ` +
          'Give that range to the owner of the highest tenants, or widen the sequence and its column',
      )
      continue
    }
    // `ALTER SEQUENCE` blocks `nextval`, and discards the sessions' cached values. `check` needs `is_called` to be
    // true.
    const raise = `alter sequence ${name} increment by ${step};
      select setval(${quoteText(name)}, (first - ${step})::bigint) from (${wanted}) wanted where first <= ${max}`
    await durably(db, () => db.query(raise), { lock_timeout: LOCK_TIMEOUT })
  }
  return obstacles
}

export interface NewTenantsOptions {
  readonly session: Session
  readonly assignments: () => readonly Assignment[] | undefined
  readonly clock: Clock
  readonly log: Logger
}

/**
 * The agent's loop that raises the sequences while its database owns the last range. It serves only integer tenants.
 */
export class NewTenants {
  notes: readonly string[] = []
  readonly #options: NewTenantsOptions

  constructor(options: NewTenantsOptions) {
    this.#options = options
  }

  async run(signal: AbortSignal): Promise<void> {
    const { session, assignments, clock, log } = this.#options
    let lastCheck: { readonly start: Key | undefined; readonly atMs: number } | undefined
    let cached: { readonly assignments: readonly Assignment[]; readonly start: Key | undefined } | undefined
    for (; session.state.keyType === 'bigint'; await clock.sleep(POLL_EVERY_MS, signal)) {
      const now = assignments() ?? []
      if (cached?.assignments !== now) cached = { assignments: now, start: startOfOwnedTail(now) }
      const { start } = cached
      if (lastCheck !== undefined && lastCheck.start === start && clock.nowMs() < lastCheck.atMs + AGAIN_MS) continue
      const floor = start === undefined || start === EMPTY_KEY ? undefined : tenantAtOrAbove('bigint', start)
      try {
        this.notes = floor === undefined ? [] : await session.forSteps.use((db) => raiseSequences(db, BigInt(floor)))
      } catch (error) {
        signal.throwIfAborted()
        if (isLockFailure(error)) continue
        log.warn({ reason: messageOf(error) }, 'cannot raise the sequences of new tenants')
        this.notes = [`the sequences of new tenants cannot be raised to the last range: ${messageOf(error)}`]
      }
      lastCheck = { start, atMs: clock.nowMs() }
    }
    await aborted(signal)
  }
}
