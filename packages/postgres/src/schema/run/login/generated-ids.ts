import { MeridianError } from '@meridian/topology'
import { rows } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { formatTable } from '../../../db/quoting.ts'
import { OWN_SEQUENCES } from '../enter.ts'
import type { Before } from '../enter.ts'
import { OWN_SETTINGS } from '../settle.ts'
import type { Written } from './written.ts'

// Keeps `meridian schema run` from giving one id to rows of different tenants. A migration runs in every region's database,
// and all start their sequences at the same value, so that the same row gets the same id everywhere.
//
// That fails if no database holds every tenant: `ADD COLUMN id serial` would give the id 1 to one row in eu-west, and to
// another in us-east. In such a cluster, this check runs before the commit, and refuses the transaction.

/** A sequence from which the transaction has generated values. */
export interface UsedSequence {
  /** The OIDs of the tables that own the sequence, or use it in a default. */
  readonly tables: readonly string[]
}

/**
 * SQL for the application's sequences that this transaction has locked as `nextval` does, and that have moved since its start.
 * Reading a sequence takes a weaker lock, and one that was only restarted has no last value. `meridian.next_of` is what
 * `nextval` would return, and `$1` has that value from the transaction's start, by OID, as the first element of an array.
 */
const MOVED = `
with locked as materialized (select seqrelid from ${OWN_SEQUENCES}
  where seqrelid in (select relation from pg_locks where pid = pg_backend_pid() and mode = 'RowExclusiveLock'))
select seqrelid::text as oid, array(select coalesce(pg_partition_root(relation)::oid, relation)::text from (
    select refobjid from pg_depend where classid = 'pg_class'::regclass and objid = seqrelid and refclassid = classid
    union select adrelid from pg_attrdef f join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid
      where refclassid = 'pg_class'::regclass and refobjid = seqrelid) users (relation)) as tables
from locked where pg_sequence_last_value(seqrelid) is not null
  and meridian.next_of(seqrelid)::text is distinct from $1::jsonb -> seqrelid::text ->> 0`

/** Finds the sequences that the transaction has used. Call it before they are restarted at each database's own next value. */
export async function readUsedSequences(db: Database, { sequences }: Before): Promise<UsedSequence[]> {
  const [, moved] = await Promise.all([
    // Replace the migration tool's settings with Meridian's for the rest of the transaction.
    db.query(OWN_SETTINGS),
    rows<UsedSequence & { oid: string }>(db, MOVED, [JSON.stringify(sequences)]),
  ])
  const used: UsedSequence[] = []
  for (const { oid, tables } of moved) {
    // Another session's insert can move a sequence even while writes are refused. `currval` succeeds only if this session has
    // used the sequence, and the savepoint keeps its error from aborting the transaction.
    const isOurs = await db.query(`savepoint meridian_drawn; select currval(${oid})`).then(Boolean, () => false)
    await db.query('rollback to meridian_drawn; release meridian_drawn')
    if (isOurs) used.push({ tables })
  }
  return used
}

/** @throws MeridianError INVALID_ARGUMENT if a written table with a tenant column may have got ids from these sequences */
export function assertOwnIds(used: readonly UsedSequence[], written: readonly Written[]): void {
  // `column` is the tenant column, and `hasRows` means that the transaction may have written rows. A sequence that belongs to
  // no table may have been used for any.
  const table = written.find(
    ({ oid, column, hasRows }) =>
      column && hasRows && used.some(({ tables }) => tables.length === 0 || tables.includes(oid)),
  )
  if (table !== undefined)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `no database holds every tenant, so rows of ${formatTable(table)} in different regions would get the same ids from its sequence. ` +
        'Let the migration make only the table or the default, and fill the rows tenant by tenant through the proxy',
    )
}
