import { quoteText } from './quoting.ts'

/**
 * The settings of PostgreSQL that change what a statement returns or stores, in lower case. Other settings, such as
 * timeouts and memory sizes, may differ between regions.
 */
export const RESULT_SETTINGS: readonly string[] = [
  'array_nulls',
  'backslash_quote',
  'bytea_output',
  'datestyle',
  'default_text_search_config',
  'default_transaction_isolation',
  'default_transaction_read_only',
  'extra_float_digits',
  'gin_fuzzy_search_limit',
  'intervalstyle',
  'lc_monetary',
  'lc_numeric',
  'lc_time',
  'lo_compat_privileges',
  'quote_all_identifiers',
  'row_security',
  'search_path',
  'standard_conforming_strings',
  'timezone',
  'timezone_abbreviations',
  'transform_null_equals',
  'xmlbinary',
  'xmloption',
]

/** {@link RESULT_SETTINGS} as an SQL array. */
export const RESULT_SETTINGS_SQL: string = `array[${RESULT_SETTINGS.map(quoteText).join(', ')}]`

/**
 * A `FROM` item with the columns `setrole`, `setdatabase`, `name` and `setting`. It lists what `ALTER ROLE` and
 * `ALTER DATABASE` have stored for this database, as far as it changes results. That includes the application's own
 * settings, such as `app.currency`.
 */
export const STORED_RESULT_SETTINGS_SQL: string = `(
  select setrole, setdatabase, name, substr(entry, length(name) + 2) as setting
  from pg_db_role_setting, unnest(setconfig) entry, lower(split_part(entry, '=', 1)) name
  where setdatabase in (0, (select oid from pg_database where datname = current_database()))
    and (name = any(${RESULT_SETTINGS_SQL}) or name = 'role' or name ~ '^(pg_trgm[.]|plpgsql[.]variable_conflict$)'
      or name ~ '[.]' and name !~ '^(meridian|plpgsql)[.]' and name not in (select lower(s.name) from pg_settings s)))`
