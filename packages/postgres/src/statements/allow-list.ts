// A standby's copy has the values of its owner's rows, and nothing else of them. For example, the `ctid` that a client reads from the
// copy belongs to another row at the owner, so `DELETE ... WHERE ctid = $1` would delete that one. This file lists what is known to
// behave on a copy as it does at the owner. Whatever it does not list runs at the owner, or is refused.

const setOf = (words: string): ReadonlySet<string> => new Set(words.trim().split(/\s+/))

/**
 * How the analyzer treats a type of statement.
 *
 * - `session`: it reads no rows. FETCH reads those of a cursor, which was analyzed when it was declared.
 * - `data`: its tables, columns and functions decide where it may run.
 * - `notification`: it is LISTEN or NOTIFY.
 * - `schema`: it changes the definitions of the session's own database, so it is never sent to another one.
 */
export type StatementClass = 'session' | 'data' | 'notification' | 'schema'

const STATEMENTS: readonly (readonly [StatementClass, string])[] = [
  [
    'session',
    'Transaction VariableSet VariableShow Prepare Deallocate Discard ConstraintsSet Fetch ClosePortal Unlisten CheckPoint Vacuum',
  ],
  [
    'data',
    'Select Insert Update Delete Merge Copy DeclareCursor Explain CreateTableAs Lock Execute Truncate Call Do RefreshMatView',
  ],
  ['notification', 'Listen Notify'],
  [
    'schema',
    `AlterCollation AlterDatabase AlterDatabaseRefreshColl AlterDatabaseSet AlterDefaultPrivileges AlterDomain AlterEnum
     AlterEventTrig AlterExtension AlterExtensionContents AlterFdw AlterForeignServer AlterFunction AlterObjectDepends
     AlterObjectSchema AlterOpFamily AlterOperator AlterOwner AlterPolicy AlterPublication AlterRole AlterRoleSet AlterSeq AlterStats
     AlterSubscription AlterSystem AlterTSConfiguration AlterTSDictionary AlterTable AlterTableMoveAll AlterTableSpaceOptions
     AlterType AlterUserMapping Cluster Comment CompositeType Create CreateAm CreateCast CreateConversion CreateDomain CreateEnum
     CreateEventTrig CreateExtension CreateFdw CreateForeignServer CreateForeignTable CreateFunction CreateOpClass CreateOpFamily
     CreatePLang CreatePolicy CreatePublication CreateRange CreateRole CreateSchema CreateSeq CreateStats CreateSubscription
     CreateTableSpace CreateTransform CreateTrig CreateUserMapping Createdb Define Drop DropOwned DropRole DropSubscription
     DropTableSpace DropUserMapping Dropdb Grant GrantRole ImportForeignSchema Index Load ReassignOwned Reindex Rename Rule SecLabel
     View`,
  ],
]

/** The class of each type of statement, by the name of its parse node. */
export const STATEMENT_CLASSES: ReadonlyMap<string, StatementClass> = new Map(
  STATEMENTS.flatMap(([kind, names]) => [...setOf(names)].map((name) => [`${name}Stmt`, kind] as const)),
)

/** The parse nodes that a data statement may contain. Each has no effect beyond that of its children, or `Walk` accounts for it. */
export const ALLOWED_NODES: ReadonlySet<string> = setOf(`
  Integer Float Boolean String BitString List A_Const ParamRef ColumnRef A_Star A_Indices A_Indirection
  A_Expr A_ArrayExpr BoolExpr BooleanTest CaseExpr CaseWhen CoalesceExpr CollateClause FuncCall GroupingFunc MergeSupportFunc
  MinMaxExpr NamedArgExpr NullTest RowExpr SQLValueFunction SetToDefault SubLink TypeCast TypeName XmlExpr XmlSerialize
  Alias ColumnDef JoinExpr RangeFunction RangeSubselect RangeTableFunc RangeTableFuncCol RangeTableSample RangeVar
  CTECycleClause CTESearchClause CommonTableExpr CurrentOfExpr DefElem GroupingSet IndexElem InferClause IntoClause LockingClause
  MergeWhenClause MultiAssignRef OnConflictClause ResTarget ReturningClause ReturningOption SortBy WindowDef WithClause
  JsonAggConstructor JsonArgument JsonArrayAgg JsonArrayConstructor JsonArrayQueryConstructor JsonBehavior JsonFormat JsonFuncExpr
  JsonIsPredicate JsonKeyValue JsonObjectAgg JsonObjectConstructor JsonOutput JsonParseExpr JsonReturning JsonScalarExpr
  JsonSerializeExpr JsonTable JsonTableColumn JsonTablePathSpec JsonValueExpr`)

/** Returns the type of a node in the tree of a data statement that is not allowed, if there is one. */
export function unlistedNodeIn(tree: object): string | undefined {
  const open: object[] = [tree]
  for (let node = open.pop(); node !== undefined; node = open.pop())
    for (const [key, child] of Object.entries(node) as [string, unknown][]) {
      if (typeof child !== 'object' || child === null) continue
      if (/^[A-Z]/.test(key) && !ALLOWED_NODES.has(key) && STATEMENT_CLASSES.get(key) !== 'data') return key
      open.push(child)
    }
  return undefined
}

/** Replication copies the columns that a table declares. These are all its other columns, whose values differ in each database. */
export const SYSTEM_COLUMNS: ReadonlySet<string> = setOf('ctid xmin xmax cmin cmax tableoid')

/**
 * How the analyzer treats a function of `pg_catalog` that is not immutable.
 *
 * - `anywhere`: its result depends only on its arguments, the session's settings, the schema, the clock or chance.
 * - `server`: it describes the server or connection that runs it, and reads no rows.
 * - `transaction`: its result identifies a transaction or snapshot, which has a meaning only at the owner of the statement's rows.
 * - `reads-tables`: it runs a read-only query that an argument names.
 * - The others use something that each database has for itself.
 */
export type FunctionClass =
  | 'anywhere'
  | 'server'
  | 'transaction'
  | 'reads-tables'
  | 'advisory-lock'
  | 'advisory-unlock'
  | 'notify'
  | 'nextval'
  | 'large-object'

/** In these names, `*` stands for any text. */
const FUNCTIONS: readonly (readonly [FunctionClass, string])[] = [
  [
    'anywhere',
    `age clock_timestamp date date_add date_part date_subtract date_trunc extract generate_series in_range make_timestamptz now
     overlaps statement_timestamp time timeofday timestamp timestamptz timetz timezone transaction_timestamp *_cmp_timestamptz
     timestamptz_cmp_* pg_sleep pg_sleep_for pg_sleep_until
     array_sample array_shuffle gen_random_uuid random random_normal setseed uuidv4 uuidv7
     array_to_string concat concat_ws convert convert_from convert_to enum_first enum_last enum_range format length money numeric
     enum_send quote_literal quote_nullable to_char to_date to_number to_timestamp xml xml_is_well_formed
     array_to_json json_* jsonb_* row_to_json to_json to_jsonb
     get_current_ts_config *to_tsquery to_tsvector ts_debug ts_headline ts_parse ts_token_type
     current_database current_query current_schema current_schemas current_setting current_user currval getpgusername lastval
     session_user set_config system_user pg_client_encoding pg_trigger_depth row_security_active
     aclexplode has_*_privilege pg_has_role pg_basetype pg_collation_for pg_input_error_info pg_input_is_valid pg_typeof
     getdatabaseencoding pg_char_to_encoding pg_encoding_to_char pg_options_to_table pg_timezone_*`,
  ],
  [
    'server',
    `*_description format_type oidvectortypes regclass to_reg* pg_*_is_visible pg_*_is_updatable pg_*_has_property
     pg_describe_object pg_identify_object* pg_partition_ancestors pg_partition_tree pg_relation_is_publishable
     pg_get_*def pg_get_acl pg_get_catalog_foreign_keys pg_get_expr pg_get_function_* pg_get_keywords pg_get_object_address
     pg_get_publication_tables pg_get_replica_identity_index pg_get_serial_sequence pg_get_statisticsobjdef_* pg_get_userbyid
     pg_get_sequence_data pg_sequence_last_value pg_sequence_parameters pg_available_extension* pg_extension_update_paths
     pg_*_size pg_column_compression pg_filenode_relation pg_relation_filenode pg_relation_filepath pg_tablespace_*
     inet_client_* inet_server_* pg_backend_pid pg_cursor pg_is_other_temp_schema pg_listening_channels pg_my_temp_schema
     pg_prepared_statement pg_settings_get_flags pg_show_all_settings pg_blocking_pids pg_lock_status pg_cancel_backend
     pg_terminate_backend pg_stat_* pg_conf_load_time pg_control_* pg_is_in_recovery pg_is_wal_replay_paused pg_jit_available
     pg_last_wal_* pg_last_xact_replay_timestamp pg_notification_queue_usage pg_postmaster_start_time pg_*_actual_version version`,
  ],
  ['transaction', 'txid_current* pg_current_xact_id* pg_current_snapshot pg_export_snapshot pg_current_wal_* mxid_age'],
  ['reads-tables', 'query_to_xml* table_to_xml* cursor_to_xml* schema_to_xml* database_to_xml* ts_stat ts_rewrite'],
  ['advisory-lock', 'pg_advisory_lock* pg_advisory_xact_lock* pg_try_advisory_*'],
  ['advisory-unlock', 'pg_advisory_unlock*'],
  ['notify', 'pg_notify'],
  ['nextval', 'nextval'],
  ['large-object', 'lo_* loread lowrite'],
]
/** Matches the name of a built-in function that runs the SQL in one of its arguments. */
export const RUNS_QUERY: RegExp = /\b(?:query_to_xml(?:_and_xmlschema)?|ts_stat|ts_rewrite)\b/i
const FUNCTION_PATTERNS: readonly (readonly [FunctionClass, RegExp])[] = FUNCTIONS.map(([kind, names]) => [
  kind,
  new RegExp(`^(?:${[...setOf(names)].join('|').replaceAll('*', '.*')})$`),
])

/** Returns the class of a built-in function, or undefined if it is not listed, as `setval` and `pg_xact_status` are not. */
export const classOfFunction = (name: string): FunctionClass | undefined =>
  FUNCTION_PATTERNS.find(([, pattern]) => pattern.test(name))?.[0]
