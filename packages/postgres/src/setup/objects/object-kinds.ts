import * as code from './code-facts.ts'
import * as relation from './relation-facts.ts'
import * as role from './role-facts.ts'
import * as setting from './setting-facts.ts'

// Logical replication carries only the rows of tables. Any other object can differ between regions, and then a statement
// gives another answer after a move. For example, a view that was replaced in one database returns other rows there.
// This file therefore decides for every system catalog and relkind what Meridian does. A kind that is missing here is refused.
//
// `meridian postgres check` and the agent (the process that manages a database) apply these rules. A fact is one named
// property, such as a column's default, and `facts` are the queries that read them.

/** What Meridian does about the objects in one system catalog. */
export type CatalogRule =
  /** `check` and the agent report each of these facts that differs between two databases. */
  | { readonly treatment: 'compared'; readonly facts: readonly string[] }
  /** Each database has its own objects of this kind, by design. */
  | { readonly treatment: 'local'; readonly why: string }
  /** Meridian cannot keep these objects safe. `check` and the agent report them. */
  | { readonly treatment: 'refused'; readonly refusal: Refusal }

/** Finds and explains the objects of a refused kind. */
export interface Refusal {
  /** A query for the `subject` of each finding, and whether it `blocks` a first installation. `$1` has the listed tables. */
  readonly sql: string
  /** The text that follows the subject, and says what to do. */
  readonly message: string
}

const compared = (...facts: string[]): CatalogRule => ({ treatment: 'compared', facts })
const local = (why: string): CatalogRule => ({ treatment: 'local', why })

const LARGE_OBJECTS: CatalogRule = {
  treatment: 'refused',
  refusal: {
    sql: `select 'large objects' as subject, exists (select from pg_attribute join pg_type t on t.oid = atttypid
        where attrelid = any($1::oid[]) and attnum > 0 and 'oid'::regtype in (t.oid, typbasetype, typelem)) as blocks
      where exists (select from pg_largeobject_metadata)`,
    message:
      'are not replicated, so a move leaves them behind and a takeover loses them. ' +
      'Copy them into bytea columns with lo_get(), and delete them with lo_unlink()',
  },
}

const BOOKKEEPING = local('PostgreSQL derives it from the other catalogs.')
const COMMENTS = local('Comments change no result.')
const PUBLICATIONS = local('A publication only reads. The agent repairs the publications of Meridian.')
const STATISTICS = local('Statistics describe the rows of one database, and change only plans.')
const SUBSCRIPTIONS = local(
  'A subscription belongs to one server. What it writes to replicated tables has its own check.',
)

/** Every system catalog of PostgreSQL 15 to 18. */
export const CATALOGS: Readonly<Record<string, CatalogRule>> = {
  pg_aggregate: compared(code.AGGREGATES),
  pg_am: compared(code.ACCESS_METHODS),
  pg_amop: compared(code.FAMILY_OPERATORS),
  pg_amproc: compared(code.FAMILY_FUNCTIONS),
  pg_attrdef: compared(relation.DEFAULTS),
  pg_attribute: compared(relation.COLUMNS),
  pg_auth_members: compared(role.MEMBERSHIPS),
  pg_authid: compared(role.ROLES, role.ROLE_ATTRIBUTES),
  pg_cast: compared(code.CASTS),
  pg_class: compared(relation.RELATIONS, relation.ROW_SECURITY, role.RELATION_PRIVILEGES),
  pg_collation: compared(code.COLLATIONS),
  pg_constraint: compared(relation.CONSTRAINTS),
  pg_conversion: compared(code.CONVERSIONS),
  pg_database: compared(setting.LOCALE, role.DATABASE_PRIVILEGES),
  pg_db_role_setting: compared(setting.ROLE_SETTINGS, setting.DEFAULT_SETTINGS),
  pg_default_acl: compared(role.DEFAULT_PRIVILEGES),
  pg_depend: BOOKKEEPING,
  pg_description: COMMENTS,
  pg_enum: compared(code.ENUMS),
  pg_event_trigger: compared(code.EVENT_TRIGGERS),
  pg_extension: compared(code.EXTENSIONS, code.EXTENSION_VERSIONS),
  pg_foreign_data_wrapper: compared(code.FOREIGN_DATA_WRAPPERS),
  pg_foreign_server: compared(code.FOREIGN_SERVERS),
  pg_foreign_table: compared(relation.FOREIGN_TABLES),
  pg_index: compared(relation.UNIQUE_INDEXES),
  pg_inherits: compared(relation.PARENTS),
  pg_init_privs: BOOKKEEPING,
  pg_language: compared(code.LANGUAGES),
  pg_largeobject: LARGE_OBJECTS,
  pg_largeobject_metadata: LARGE_OBJECTS,
  pg_namespace: compared(role.SCHEMAS, role.SCHEMA_PRIVILEGES),
  pg_opclass: compared(code.OPERATOR_CLASSES),
  pg_operator: compared(code.OPERATORS),
  pg_opfamily: compared(code.OPERATOR_FAMILIES),
  pg_parameter_acl: local('It says who may administer one server.'),
  pg_partitioned_table: compared(relation.PARTITION_KEYS),
  pg_policy: compared(relation.POLICIES),
  pg_proc: compared(code.FUNCTIONS, role.FUNCTION_PRIVILEGES),
  pg_publication: PUBLICATIONS,
  pg_publication_namespace: PUBLICATIONS,
  pg_publication_rel: PUBLICATIONS,
  pg_range: compared(code.RANGES),
  pg_replication_origin: local('It records the progress of the subscriptions of one server.'),
  pg_rewrite: compared(relation.RULES),
  pg_seclabel: compared(role.SECURITY_LABELS),
  pg_sequence: compared(relation.SEQUENCES),
  pg_shdepend: BOOKKEEPING,
  pg_shdescription: COMMENTS,
  pg_shseclabel: compared(role.ROLE_SECURITY_LABELS),
  pg_statistic: STATISTICS,
  pg_statistic_ext: STATISTICS,
  pg_statistic_ext_data: STATISTICS,
  pg_subscription: SUBSCRIPTIONS,
  pg_subscription_rel: SUBSCRIPTIONS,
  pg_tablespace: local('It names the disks of one server.'),
  pg_transform: compared(code.TRANSFORMS),
  pg_trigger: compared(relation.TRIGGERS, relation.DISABLED_CONSTRAINTS),
  pg_ts_config: compared(code.SEARCH_CONFIGURATIONS),
  pg_ts_config_map: compared(code.SEARCH_MAPPINGS),
  pg_ts_dict: compared(code.SEARCH_DICTIONARIES),
  pg_ts_parser: compared(code.SEARCH_PARSERS),
  pg_ts_template: compared(code.SEARCH_TEMPLATES),
  pg_type: compared(code.TYPES),
  pg_user_mapping: local('It holds the password of another server. Without it, a query fails with an error.'),
}

/** What Meridian does about the relations of one `relkind`. */
export interface RelkindRule {
  readonly noun: string
  /** `replicated`: the rows are replicated as the tables file says, and the definition is compared. */
  readonly treatment: 'replicated' | 'compared'
  /** Set if the relation is only a part of an object in this catalog, and is treated with that object. */
  readonly partOf?: string
}

/** Every value of `pg_class.relkind` in PostgreSQL 15 to 18. */
export const RELKINDS: Readonly<Record<string, RelkindRule>> = {
  r: { noun: 'table', treatment: 'replicated' },
  p: { noun: 'table', treatment: 'replicated' },
  t: { noun: 'TOAST table', treatment: 'replicated', partOf: 'pg_class' },
  v: { noun: 'view', treatment: 'compared' },
  // `MaterializedViewWatch` takes care of the rows.
  m: { noun: 'materialized view', treatment: 'compared' },
  // `SequenceWatch` takes care of the values.
  S: { noun: 'sequence', treatment: 'compared' },
  f: { noun: 'foreign table', treatment: 'compared' },
  c: { noun: 'composite type', treatment: 'compared', partOf: 'pg_type' },
  i: { noun: 'index', treatment: 'compared', partOf: 'pg_index' },
  I: { noun: 'partitioned index', treatment: 'compared', partOf: 'pg_index' },
}
