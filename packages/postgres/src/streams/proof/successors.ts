import type { Database } from '../../db/connection.ts'
import { durably } from '../../stored/durably.ts'
import type { Position } from '../../stored/state.ts'

const RECORD = `
  insert into meridian.successor as known
  select node, boot, max("wallMs"), coalesce(max(lsn), 0), meridian.now_ms()
  from json_to_recordset($1) as (node text, boot text, "wallMs" bigint, lsn numeric)
  where boot is not null group by node, boot
  on conflict (node, boot) do update
    set wall_ms = greatest(known.wall_ms, excluded.wall_ms), lsn = greatest(known.lsn, excluded.lsn), deleted_ms = excluded.deleted_ms`

/**
 * Records that this database is about to delete rows because other databases have them. If one of those is later restored
 * from an older backup, the record shows a third database that its outdated copy may be the last one.
 *
 * @param positions for each of the other databases, a position at which it had the rows
 */
export async function recordSuccessors(db: Database, positions: readonly Position[]): Promise<void> {
  await durably(db, () => db.query(RECORD, [JSON.stringify(positions)]))
}
