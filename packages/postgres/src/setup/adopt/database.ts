import { codeOf, MeridianError } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName, quoteText } from '../../db/quoting.ts'

// Creates the database of a new region with the owner, locale, grants and settings of the application's existing database,
// the source. `meridian postgres adopt` does this before it copies the schema.

/** The properties of a database itself, which a dump of its contents leaves out. */
export interface DatabaseTraits {
  readonly owner: string
  /** Encoding and locale, as `CREATE DATABASE` takes them. */
  readonly locale: string
  /** The privileges on the database, or none if it has the default ACL. A null role is `PUBLIC`. */
  readonly grants: readonly { readonly role: string | null; readonly right: string }[]
  /** The values of `ALTER DATABASE ... SET` and `ALTER ROLE ... SET`. A null role is every role. */
  readonly settings: readonly { readonly role: string | null; readonly name: string; readonly text: string }[]
}

/** These settings are left out, because tablespaces are not copied. */
const TABLESPACE_SETTINGS = ['default_tablespace', 'temp_tablespaces']

/**
 * Reads the traits of the connected database.
 *
 * @param roles the roles whose server-wide settings are included. Default: all
 */
export async function readTraits(db: Database, roles?: readonly { readonly name: string }[]): Promise<DatabaseTraits> {
  const [traits] = await rows<DatabaseTraits>(
    db,
    `select pg_get_userbyid(datdba) as owner,
       format('encoding %L lc_collate %L lc_ctype %L', pg_encoding_to_char(encoding), datcollate, datctype) ||
         case to_jsonb(d) ->> 'datlocprovider' when 'i' then ' locale_provider icu icu_locale ' || locale
           when 'b' then ' locale_provider builtin builtin_locale ' || locale else '' end as locale,
       (select coalesce(json_agg(json_build_object('role', pg_get_userbyid(nullif(grantee, 0)), 'right', privilege_type)), '[]')
        from aclexplode(datacl)) as grants,
       (select coalesce(json_agg(json_build_object('role', pg_get_userbyid(nullif(setrole, 0)), 'name', split_part(entry, '=', 1),
          'text', substr(entry, strpos(entry, '=') + 1)) order by setdatabase), '[]')
        from pg_db_role_setting, unnest(setconfig) entry where split_part(entry, '=', 1) <> all($2)
          and (setdatabase = d.oid or setdatabase = 0 and (setrole = 0 or coalesce(pg_get_userbyid(setrole) = any($1), true)))) as settings
     from pg_database d, quote_literal(coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale')) locale
     where datname = current_database()`,
    [roles?.map(({ name }) => name), TABLESPACE_SETTINGS],
  )
  if (traits === undefined) throw new Error('assertion: the database is not in its catalog')
  return traits
}

export const hasDatabase = async (db: Database, name: string): Promise<boolean> =>
  (await value(db, 'select true from pg_database where datname = $1', [name])) === true

export async function createDatabase(db: Database, name: string, { owner, locale }: DatabaseTraits): Promise<void> {
  await db.query(`create database ${quoteName(name)} template template0 owner ${quoteName(owner)} ${locale}`)
}

/**
 * Gives the connected database these grants and settings, but none of a role that its server lacks. The superusers of a
 * managed service keep their own settings.
 *
 * @throws MeridianError FORBIDDEN if the connected role may not store a setting
 */
export async function applyTraits(db: Database, { grants, settings }: DatabaseTraits): Promise<void> {
  const database = quoteName((await value<string>(db, 'select current_database()')) ?? '')
  const roles = (await value<string[]>(db, 'select array_agg(rolname::text) from pg_roles')) ?? []
  const isKnown = ({ role }: { role: string | null }): boolean => role === null || roles.includes(role)
  const granted = grants
    .filter(isKnown)
    .map(({ role, right }) => `grant ${right} on database ${database} to ${role === null ? 'public' : quoteName(role)}`)
  if (grants.length > 0) await db.query([`revoke all on database ${database} from public`, ...granted].join(';'))
  const reserved = await value<(string | null)[]>(
    db,
    `select array_agg(rolname::text) from pg_roles where rolsuper and not current_setting('is_superuser')::boolean`,
  )
  const present = lastOfEach((await readTraits(db)).settings)
  for (const [key, { role, name, text }] of lastOfEach(settings.filter(isKnown))) {
    if (reserved?.includes(role) === true || present.get(key)?.text === text) continue
    const target = role === null ? `database ${database}` : `role ${quoteName(role)} in database ${database}`
    const set = `alter ${target} set ${name.split('.').map(quoteName).join('.')}`
    // The catalog has the names of a list in quotes already. As one constant, they would become one name.
    const isList = /^(search_path|temp_tablespaces|\w+_preload_libraries)$/.test(name)
    const items = isList ? (text.match(/"(?:[^"]|"")*"|[^\s,]+/g) ?? ['']).map(unquoted) : [text]
    await db.query(`${set} = ${items.map(quoteText).join(', ')}`).catch((error: unknown) => {
      if (codeOf(error) !== '42501') throw error
      const message = `may not copy a setting of the source. Let a role that may do so give it the same value: ${set}`
      throw new MeridianError('FORBIDDEN', `the administrator ${message}`, { cause: error })
    })
  }
}

type Setting = DatabaseTraits['settings'][number]

/** Keeps one setting for each role and name. A setting for the database is sorted after a server-wide one, and so replaces it. */
const lastOfEach = (settings: readonly Setting[]): Map<string, Setting> =>
  new Map(settings.map((setting) => [JSON.stringify([setting.role, setting.name]), setting]))

const unquoted = (item: string): string => (item.startsWith('"') ? item.slice(1, -1).replaceAll('""', '"') : item)
