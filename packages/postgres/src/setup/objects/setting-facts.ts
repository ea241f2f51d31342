import { RESULT_SETTINGS_SQL, STORED_RESULT_SETTINGS_SQL } from '../../db/result-settings.ts'
import { facts, localeName, optionalColumn } from './fact-sql.ts'

// Catalog queries for the locale of a database, and for the default settings that can change a statement's result, such as
// `TimeZone`. Meridian compares them between the regions' databases. Each query returns facts: properties with a name
// (`what`), whose `exact` values must be equal. A fact is compared only if both databases have the facts that it `needs`.

/** SQL for the value of the setting `name` in one spelling, so that `UTC` equals `Etc/UTC`. */
const normalized = (value: string): string => `case
  when name = 'timezone' then regexp_replace(lower(${value}), '^(etc/)?(utc|uct|gmt[+-]?0?|universal|zulu|greenwich)$', 'utc')
  when name ~ '^lc_' then regexp_replace(${localeName(value)}, '^c[.]utf8$', 'c')
  when name = 'default_text_search_config' then replace(${value}, 'pg_catalog.', '')
  when name = 'search_path' then replace(${value}, ', ', ',')
  else ${value} end`

export const LOCALE: string = facts({
  what: `'the encoding or locale of the database'`,
  exact: `encoding, datlocprovider, case datlocprovider when 'c' then ${localeName('datcollate')} end, ${localeName('datctype')},
    replace(${optionalColumn('datlocale', 'daticulocale')}, '_', '-'), ${optionalColumn('daticurules')}`,
  from: 'pg_database o where datname = current_database()',
})

export const ROLE_SETTINGS: string = facts({
  what: `format('the setting %s of %s', name, role)`,
  needs: ['object'],
  exact: normalized('setting'),
  from: `(select distinct on (r.oid, s.name) r.name as role, object, s.name, setting
    from roles r join ${STORED_RESULT_SETTINGS_SQL} s on setrole in (0, r.oid)
    where rolcanlogin order by r.oid, s.name, setrole desc, setdatabase desc) stored`,
})

/**
 * The defaults from the server's configuration and from `ALTER DATABASE`. A session cannot see a default that its own
 * login or role overrides. So each fact is its own precondition: it counts if both sessions see it.
 */
export const DEFAULT_SETTINGS: string = facts({
  what: `'the default setting ' || name`,
  needs: [`'the default setting ' || name`],
  exact: normalized('reset_val'),
  from: `(select lower(name) as name, reset_val from pg_settings where source <> 'client') defaults
    where name = any(${RESULT_SETTINGS_SQL})
      and name not in (select name from ${STORED_RESULT_SETTINGS_SQL} s where pg_get_userbyid(setrole) = session_user)`,
})
