import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName } from '../../db/quoting.ts'
import { needing } from './finding.ts'
import type { Finding } from './finding.ts'

// Helpers for the fixes of `meridian postgres check` that pin a function's `search_path`. Apply workers and Meridian's
// sessions lack the application's search path, so a function with unqualified names fails there unless it has a path of its
// own.

/** A function of the application. */
export interface Routine {
  /** The function's name with its schema and argument types, as SQL takes it. */
  readonly signature: string
  readonly owner: string
  /** The connected role has the rights of the owner. */
  readonly owned: boolean
}

/** The columns of a {@link Routine}, for `pg_proc p`. */
export const ROUTINE = `p.oid::regprocedure::text as signature, pg_get_userbyid(p.proowner) as owner, pg_has_role(p.proowner, 'usage') as owned`
export const HAS_OWN_PATH = `exists (select from unnest(p.proconfig) entry where entry like 'search_path=%')`

/** The existing schemas on the search path that is stored for this role or for the database, or else on the default one. */
export async function applicationPath(db: Database, role: string): Promise<string[]> {
  const found = await rows<{ name: string }>(
    db,
    `with stored as (
       select substr(entry, strpos(entry, '=') + 1) as path from pg_db_role_setting, unnest(setconfig) entry
       where entry like 'search_path=%' and (setrole = 0 or pg_get_userbyid(setrole) = $1)
         and setdatabase in (0, (select oid from pg_database where datname = current_database()))
       order by setrole desc, setdatabase desc limit 1)
     select nspname as name
     from regexp_matches(coalesce((select path from stored), '"$user", public'), '"((?:[^"]|"")*)"|([^\\s,]+)', 'g')
         with ordinality items (item, place)
       join pg_namespace on nspname = case item[1] when '$user' then $1 else coalesce(replace(item[1], '""', '"'), lower(item[2])) end
     where nspname !~ '^(pg_|meridian$)' order by place`,
    [role],
  )
  return found.map(({ name }) => name)
}

/** SQL for a search path of these schemas. `pg_temp` comes last, so that no caller can shadow a table with a temporary one. */
export const pathSql = (schemas: readonly string[]): string => [...schemas.map(quoteName), 'pg_temp'].join(', ')

export const pinPathSql = ({ signature }: Routine, schemas: readonly string[]): string =>
  `alter function ${signature} set search_path = ${pathSql(schemas)}`

/** Marks a finding's fix as needing a superuser, unless the connected role has the privileges of the function's owner. */
export const forOwnerOf = ({ owned }: Routine, found: Finding): Finding => (owned ? found : needing(found, 'superuser'))
