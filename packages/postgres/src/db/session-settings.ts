/**
 * The settings of Meridian's own connections. They make its statements mean the same, whatever defaults a server, a
 * database or a role has for applications. Any role may set them.
 */
export const SESSION_SETTINGS = {
  role: 'none',
  search_path: 'pg_catalog',
  row_security: 'off',
  // Lets the session pass Meridian's event triggers, which refuse unsafe manual DDL.
  'meridian.ddl': 'on',

  // How values are read and printed. The driver asks for UTF8.
  timezone: 'UTC',
  timezone_abbreviations: 'Default',
  datestyle: 'ISO, MDY',
  intervalstyle: 'postgres',
  extra_float_digits: '3',
  bytea_output: 'hex',
  lc_monetary: 'C',
  lc_numeric: 'C',
  lc_time: 'C',
  xmlbinary: 'base64',
  xmloption: 'content',
  array_nulls: 'on',

  // How statements are read and run.
  standard_conforming_strings: 'on',
  backslash_quote: 'safe_encoding',
  quote_all_identifiers: 'off',
  transform_null_equals: 'off',
  check_function_bodies: 'on',
  'plpgsql.extra_errors': 'none',
  default_table_access_method: 'heap',
  gin_fuzzy_search_limit: '0',
  client_min_messages: 'notice',
  exit_on_error: 'off',
  jit: 'off',

  default_transaction_isolation: 'read committed',
  default_transaction_read_only: 'off',
  default_transaction_deferrable: 'off',

  statement_timeout: '0',
  lock_timeout: '0',
  idle_session_timeout: '0',
  idle_in_transaction_session_timeout: '0',
} as const

/**
 * Formats settings as the startup parameter `options`, which overrides the defaults of the server, the database and the
 * role.
 */
export const startupOptions = (settings: Readonly<Record<string, string>>): string =>
  Object.entries(settings)
    .map(([name, text]) => `-c ${name}=${text.replaceAll(' ', '\\ ')}`)
    .join(' ')
