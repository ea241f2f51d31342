import type { ListTakenKeysRequest, ListTakenKeysResponse, TenantKeys } from '@meridian/protocol'
import { keyBytes } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { union } from '../../db/key-sets.ts'
import { durably } from '../../stored/durably.ts'
import { KEPT_SINCE_MS, NOW_MS } from '../../stored/sql/outage-sql.ts'
import { isOwnership } from '../../stored/state-queries.ts'
import { ownOwnerships, refusedCopies } from '../plan/copy-index.ts'
import { isOpenEnded } from '../plan/last-copy.ts'
import { isOpenFor } from '../plan/owner.ts'
import type { ActionOf, Facts } from '../plan/step.ts'
import type { StepContext } from '../steps/context.ts'

// Records in `meridian.taken` which key ranges this database got by a takeover (region failover), when it opened them
// for writes, and the time of the former owner's last mark (replicated heartbeat). The report of an outage is built
// from that.

/** If this database has owned a range for longer than this, an opening is not its first, and is not recorded. */
const FIRST_OPENING_MS = 3_600_000

const wireKeys = ({ start, end }: KeyRange): TenantKeys => ({
  start: Buffer.from(keyBytes(start)),
  end: Buffer.from(keyBytes(end)),
})

/** Records the takeovers among steps that have just opened their shards. After a planned transfer, it runs no query. */
export async function noteTaken(
  { db, self, local }: StepContext,
  steps: readonly ActionOf<'begin-ownership' | 'open-fence'>[],
): Promise<void> {
  const taken = steps.flatMap(({ assignment, parts }) =>
    parts.flatMap((part) => {
      // `base` is the former owner's position from which this database continues, and `since` is when it began to.
      const [base, since] = isOwnership(part)
        ? [part.base, part.since]
        : [part.position, { ...assignment, wallMs: local.nowMs }]
      // It is a takeover only if another database wrote the rows, and had not stopped its writes at `base` (open-ended).
      if (base === undefined || base.node === self || !isOpenEnded(base)) return []
      if (local.nowMs - since.wallMs > FIRST_OPENING_MS) return []
      const { start, end } = wireKeys(part)
      const [first, last] = [start, end].map((key) => Buffer.from(key).toString('hex'))
      return [{ generation: since.generation, first, last, node: base.node, boot: base.boot ?? '', ms: base.wallMs }]
    }),
  )
  if (taken.length === 0) return
  await durably(db, async () => {
    await db.query(`delete from meridian.taken where opened_ms < ${KEPT_SINCE_MS}`)
    // Skip keys that are recorded already: after a split, a part begins inside the range of an existing row.
    await db.query(
      `insert into meridian.taken
       select t.generation, decode(first, 'hex'), decode(last, 'hex'), t.node, t.boot, ms, ${NOW_MS}
       from json_to_recordset($1) t(generation bigint, first text, last text, node text, boot text, ms float8)
       left join lateral (select end_key from meridian.taken
         where generation = t.generation and start_key <= decode(first, 'hex') order by start_key desc limit 1) known on true
       where end_key is null or (end_key <> '' and end_key <= decode(first, 'hex'))
       on conflict do nothing`,
      [JSON.stringify(taken)],
    )
  })
}

/**
 * The takeovers in a period, with the keys that are writable now (`open`), those owned since before the period
 * (`kept`), and the tenants that this database does not replicate because it could not apply a row (`setAside`).
 */
export async function listTakenKeys(
  db: Database,
  { local, assignments }: Facts,
  { fromWallMs, untilWallMs }: ListTakenKeysRequest,
): Promise<ListTakenKeysResponse> {
  type Row = Record<'generation' | 'node' | 'boot', string> &
    Record<'start_key' | 'end_key', Buffer> &
    Record<'mark_ms' | 'opened_ms', number>
  const found = await rows<Row>(
    db,
    `select * from meridian.taken where opened_ms >= $1 and opened_ms < coalesce($2::float8, 'infinity')`,
    [fromWallMs, untilWallMs ?? null],
  )
  const kept = ownOwnerships(local.copies).filter(
    ({ state, since }) => state === 'leading' && since.wallMs < fromWallMs,
  )
  return {
    taken: found.map((row) => ({
      keys: { start: row.start_key, end: row.end_key },
      generation: BigInt(row.generation),
      node: row.node,
      boot: row.boot,
      markWallMs: row.mark_ms,
      openedWallMs: row.opened_ms,
    })),
    open: union(assignments.filter((assignment) => isOpenFor(local, assignment))).map(wireKeys),
    kept: union(kept).map(wireKeys),
    setAside: [...new Set(refusedCopies(local.copies).map(({ refusal }) => refusal.tenant))],
  }
}
