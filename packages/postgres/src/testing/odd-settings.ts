/**
 * Unusual settings that change what a statement means, or abort it. Tests use them to show that Meridian's own
 * connections do not depend on a database's defaults.
 */
export const oddSettings = (major: number): Record<string, string> => ({
  search_path: 'public',
  timezone: 'Asia/Kolkata',
  timezone_abbreviations: 'Australia',
  datestyle: 'SQL, DMY',
  intervalstyle: 'sql_standard',
  extra_float_digits: '-10',
  bytea_output: 'escape',
  client_encoding: 'LATIN1',
  xmlbinary: 'hex',
  xmloption: 'document',
  array_nulls: 'off',
  standard_conforming_strings: 'off',
  backslash_quote: 'off',
  quote_all_identifiers: 'on',
  transform_null_equals: 'on',
  'plpgsql.extra_errors': 'all',
  exit_on_error: 'on',
  default_transaction_isolation: 'serializable',
  default_transaction_read_only: 'on',
  default_transaction_deferrable: 'on',
  statement_timeout: '1',
  lock_timeout: '1',
  idle_session_timeout: '1',
  idle_in_transaction_session_timeout: '1',
  ...(major >= 17 && { transaction_timeout: '2s' }),
})
