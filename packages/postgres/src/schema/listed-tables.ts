import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'

/** Returns the role that owns most replicated tables. Migrations run as that role, so that its default privileges apply. */
export async function tableOwner(db: Database): Promise<string> {
  const owner = await value<string>(
    db,
    `select coalesce(mode() within group (order by pg_get_userbyid(relowner)), current_user)
     from meridian.listed_table join pg_class on oid = relation where tenant_column is not null and relnamespace <> 'meridian'::regnamespace`,
  )
  return owner ?? ''
}

/**
 * SQL that removes the entries of dropped columns and tables, also from `meridian.listed_table`, the list of the tables that
 * Meridian manages. A whole table exists if its system column `ctid` does, whose attribute number is -1.
 */
export const FORGET_DROPPED = `
delete from meridian.hidden where not exists (
  select from pg_attribute where attrelid = relation and attnum = case number when 0 then -1 else number end and not attisdropped);
delete from meridian.listed_table where not exists (select from pg_class where oid = relation)`
