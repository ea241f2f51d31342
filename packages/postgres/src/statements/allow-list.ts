// A standby's copy has the values of its owner's rows, and nothing else of them. For example, the `ctid` that a client reads from the
// copy belongs to another row at the owner, so `DELETE ... WHERE ctid = $1` would delete that one. This file lists what is known to
// behave on a copy as it does at the owner. Whatever it does not list runs at the owner, or is refused.

const setOf = (words: string): ReadonlySet<string> => new Set(words.trim().split(/\s+/))

/**
 * Where the object of a statement lives, and therefore where the statement runs once two databases own tenants.
 *
 * - `session`: in the session or its transaction. The statement reads no rows, and runs where its transaction is. FETCH reads
 *   the rows of a cursor, which was analyzed when it was declared.
 * - `data`: in tables. The statement's tables, columns and functions decide where it may run.
 * - `notification`, `large-object`: at the home. The statement is refused in any other database.
 * - `role`: at the home, from where the agents copy it. The statement is sent there.
 * - `server`: in each database or server for itself. The statement runs in the session's own database.
 * - `schema`: in every database alike. The statement is refused, unless its object is temporary.
 * - `table`: `server` for a local or temporary table, and otherwise `schema`.
 * - `relation`: `server` for a relation that the catalog lacks, which is temporary or missing, and otherwise `schema`.
 * - `index`: `schema` for a unique index of a table that is not local, and otherwise `server`.
 * - `object`: the statement takes many types of objects, and {@link OBJECT_PLACES} decides.
 */
export type Place =
  | 'session'
  | 'data'
  | 'notification'
  | 'large-object'
  | 'role'
  | 'server'
  | 'schema'
  | 'table'
  | 'relation'
  | 'index'
  | 'object'

const placesOf = (table: Partial<Record<Place, string>>, keyOf: (name: string) => string): Map<string, Place> =>
  new Map(
    (Object.entries(table) as [Place, string][]).flatMap(([place, names]) =>
      [...setOf(names)].map((name) => [keyOf(name), place] as const),
    ),
  )

/** The place of each type of statement, by the name of its parse node. `placeOf` has the few clauses that change a place. */
export const STATEMENT_PLACES: ReadonlyMap<string, Place> = placesOf(
  {
    session: `Transaction VariableSet VariableShow Prepare Deallocate Discard ConstraintsSet Fetch ClosePortal Unlisten
      CheckPoint Vacuum`,
    data: `Select Insert Update Delete Merge Copy DeclareCursor Explain CreateTableAs Lock Execute Truncate Call Do
      RefreshMatView`,
    notification: 'Listen Notify',
    role: 'AlterRole AlterRoleSet CreateRole DropRole GrantRole',
    server: `AlterDatabaseRefreshColl AlterForeignServer AlterPublication AlterStats AlterSubscription AlterSystem
      AlterTableMoveAll AlterTableSpaceOptions AlterUserMapping Cluster CreatePublication CreateStats CreateSubscription
      CreateTableSpace CreateUserMapping Createdb DropSubscription DropTableSpace DropUserMapping Dropdb Load Reindex`,
    schema: `AlterCollation AlterDatabase AlterDatabaseSet AlterDefaultPrivileges AlterDomain AlterEnum AlterEventTrig
      AlterExtension AlterExtensionContents AlterFdw AlterFunction AlterOpFamily AlterOperator AlterTSConfiguration
      AlterTSDictionary AlterType CompositeType CreateAm CreateCast CreateConversion CreateDomain CreateEnum CreateEventTrig
      CreateExtension CreateFdw CreateForeignServer CreateForeignTable CreateFunction CreateOpClass CreateOpFamily CreatePLang
      CreateRange CreateSchema CreateSeq CreateTransform Define DropOwned ImportForeignSchema ReassignOwned View`,
    table: 'AlterPolicy Create CreatePolicy CreateTrig Rule',
    relation: 'AlterSeq',
    index: 'Index',
    object: 'AlterObjectDepends AlterObjectSchema AlterOwner AlterTable Comment Drop Grant Rename SecLabel',
  },
  (name) => `${name}Stmt`,
)

/** The place of each type of object that DROP, GRANT, COMMENT and the like can name, by its name in the parse tree. */
export const OBJECT_PLACES: ReadonlyMap<string, Place> = placesOf(
  {
    role: 'ROLE',
    'large-object': 'LARGEOBJECT',
    server: `PARAMETER_ACL PUBLICATION PUBLICATION_NAMESPACE PUBLICATION_REL STATISTIC_EXT SUBSCRIPTION TABLESPACE
      USER_MAPPING`,
    schema: `ACCESS_METHOD AGGREGATE AMOP AMPROC ATTRIBUTE CAST COLLATION CONVERSION DATABASE DEFACL DEFAULT DOMAIN
      DOMCONSTRAINT EVENT_TRIGGER EXTENSION FDW FOREIGN_SERVER FUNCTION LANGUAGE OPCLASS OPERATOR OPFAMILY PROCEDURE ROUTINE
      SCHEMA TRANSFORM TSCONFIGURATION TSDICTIONARY TSPARSER TSTEMPLATE TYPE`,
    table: 'COLUMN POLICY RULE TABCONSTRAINT TABLE TRIGGER',
    relation: 'FOREIGN_TABLE MATVIEW SEQUENCE VIEW',
    index: 'INDEX',
  },
  (name) => `OBJECT_${name}`,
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
      if (/^[A-Z]/.test(key) && !ALLOWED_NODES.has(key) && STATEMENT_PLACES.get(key) !== 'data') return key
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
