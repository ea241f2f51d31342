import { MeridianError } from '@meridian/topology'
import { rows } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { formatTable } from '../../../db/quoting.ts'
import { OWN_SEQUENCES } from '../enter.ts'
import type { Before } from '../enter.ts'
import { OWN_SETTINGS } from '../settle.ts'
import type { Written } from './written.ts'

// All databases draw the ids of the lead. If none has all rows, two of them may give one id to different rows.

/** A sequence from which the transaction has drawn. */
export interface Drawn {
  /** The OIDs of the tables that own it, or have it in a default. */
  readonly tables: readonly string[]
}

/** Reading a sequence takes a weaker lock, and one that was only lent has no last value. */
const MOVED = `
with locked as materialized (select seqrelid from ${OWN_SEQUENCES}
  where seqrelid in (select relation from pg_locks where pid = pg_backend_pid() and mode = 'RowExclusiveLock'))
select seqrelid::text as oid, array(select coalesce(pg_partition_root(relation)::oid, relation)::text from (
    select refobjid from pg_depend where classid = 'pg_class'::regclass and objid = seqrelid and refclassid = classid
    union select adrelid from pg_attrdef f join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid
      where refclassid = 'pg_class'::regclass and refobjid = seqrelid) users (relation)) as tables
from locked where pg_sequence_last_value(seqrelid) is not null
  and meridian.next_of(seqrelid)::text is distinct from $1::jsonb -> seqrelid::text ->> 0`

/** It must run before the sequences return to their offsets. */
export async function readDrawn(db: Database, { sequences }: Before): Promise<Drawn[]> {
  await db.query(OWN_SETTINGS)
  const drawn: Drawn[] = []
  for (const { oid, tables } of await rows<Drawn & { oid: string }>(db, MOVED, [JSON.stringify(sequences)])) {
    // An insert that the pause has refused moves a sequence too. Then this session has no current value.
    const isOurs = await db.query(`savepoint meridian_drawn; select currval(${oid})`).then(Boolean, () => false)
    await db.query('rollback to meridian_drawn; release meridian_drawn')
    if (isOurs) drawn.push({ tables })
  }
  return drawn
}

/** @throws MeridianError INVALID_ARGUMENT if rows of tenants may have got these ids */
export function assertOwnIds(drawn: readonly Drawn[], written: readonly Written[]): void {
  const table = written.find(
    ({ oid, column, hasRows }) =>
      column && hasRows && drawn.some(({ tables }) => tables.length === 0 || tables.includes(oid)),
  )
  if (table !== undefined)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `no database holds every tenant, so rows of ${formatTable(table)} in different regions would get the same ids from its sequence. ` +
        'Let the migration make only the table or the default, and fill the rows tenant by tenant through the proxy',
    )
}
