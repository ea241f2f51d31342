import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'

// Reads what PostgreSQL knows about its configuration parameters. The agent (the process that manages this database) uses
// this to validate, apply and report the settings that Meridian rolls out with ALTER SYSTEM.

/** A row of `pg_settings`. */
export interface Definition {
  readonly name: string
  readonly type: 'bool' | 'enum' | 'integer' | 'real' | 'string'
  /** `postmaster`: a change needs a restart. `user`: any session may set it. */
  readonly context: string
  /** Such as `ms` or `8kB`. */
  readonly unit: string | null
  readonly min: string | null
  readonly max: string | null
  readonly choices: readonly string[] | null
  /** The value in this session, measured in `unit`. */
  readonly setting: string
  /** The parameter is not in the sample configuration: it is an option for developers, or for a single transaction. */
  readonly isHidden: boolean
  readonly mayAlter: boolean
  readonly maySet: boolean
  /** The server was started with this value, so no configuration file has an effect. */
  readonly isFixed: boolean
}

/** A map by parameter name. PostgreSQL ignores the case of these names, so the keys are in lower case. */
export type ByName<T> = ReadonlyMap<string, T>

export async function readDefinitions(db: Database, names: readonly string[]): Promise<ByName<Definition>> {
  const found = await rows<Definition>(
    db,
    `select name, vartype as type, context, unit, min_val as min, max_val as max, enumvals as choices, setting,
       'NOT_IN_SAMPLE' = any(pg_settings_get_flags(name)) as "isHidden",
       has_parameter_privilege(name, 'alter system') as "mayAlter",
       context = 'user' or context = 'superuser' and has_parameter_privilege(name, 'set') as "maySet",
       source in ('command line', 'override') as "isFixed"
     from pg_settings where lower(name) = any($1)`,
    [names],
  )
  return new Map(found.map((row) => [row.name.toLowerCase(), row]))
}

export interface Files {
  /** What `ALTER SYSTEM` has written. */
  readonly altered: ByName<string>
  /** The place and text of an error in the files, if it would keep a reload from applying anything. */
  readonly fault: string | undefined
}

/** The configuration files as they are now, whether or not the server has loaded them. */
export async function readFiles(db: Database): Promise<Files> {
  const lines = await rows<{
    name: string | null
    setting: string
    place: string
    isAltered: boolean
    applied: boolean
    error: string | null
  }>(
    db,
    `select lower(name) as name, setting, concat(sourcefile, ':', sourceline) as place, applied, error,
       sourcefile like '%/postgresql.auto.conf' as "isAltered"
     from pg_file_settings order by seqno`,
  )
  // An error that blocks the whole reload leaves no line `applied`. Other errors affect only their own parameter.
  const faulty = lines.some(({ applied }) => applied) ? undefined : lines.find(({ error }) => error !== null)
  return {
    altered: new Map(lines.flatMap(({ name, setting, isAltered }) => (name && isAltered ? [[name, setting]] : []))),
    fault: faulty && `${faulty.place}: ${faulty.error}`,
  }
}

/** Values that `ALTER ROLE` and `ALTER DATABASE` give to sessions of this database, except to those of the agent alone. */
export async function readOverrides(db: Database): Promise<ByName<string>> {
  const found = await rows<{ name: string; overrides: string }>(
    db,
    `select lower(split_part(entry, '=', 1)) as name,
       string_agg(concat_ws(' ', substr(entry, strpos(entry, '=') + 1), 'for',
         case when setrole <> 0 then 'role ' || setrole::regrole when setdatabase = 0 then 'all roles' else 'this database' end),
         ', ' order by setrole, setdatabase) as overrides
     from pg_db_role_setting, unnest(setconfig) entry
     where setdatabase in (0, (select oid from pg_database where datname = current_database()))
       and setrole <> (select oid from pg_roles where rolname = current_user)
     group by 1`,
  )
  return new Map(found.map(({ name, overrides }) => [name, overrides]))
}
