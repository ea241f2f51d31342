import {
  describe,
  facts,
  localeName,
  nameOf,
  objectFacts,
  ofApplication,
  optionalColumn,
  shortName,
  sorted,
} from './fact-sql.ts'
import { OUR_FUNCTIONS } from './relation-facts.ts'

// Catalog queries for functions, types, operators and the other objects with which an application extends SQL. Replication
// does not carry these, so Meridian compares them between the regions' databases.
//
// Each query returns facts: properties with a name (`what`). `exact` values must be equal, and `printed` ones are
// normalized first. A fact is compared only if both databases have the facts that it `needs`. `o` is the object's catalog
// row.

/** The query for the common table expression `routines`. */
export const ROUTINES_SQL: string = `select o.*, 'the function ' || ${shortName('o.oid::regprocedure')} as object
  from pg_proc o where ${ofApplication('pronamespace', 'proowner')}`

export const FUNCTIONS: string = facts({
  what: 'object',
  exact: `prokind, prosecdef, proisstrict, proleakproof, provolatile, prosrc, ${sorted('proconfig')}`,
  printed: `${nameOf('pg_language', 'prolang')}, pg_get_function_arguments(oid), pg_get_function_result(oid),
    -- PostgreSQL prints an SQL-standard body with redundant parentheses, which a dump and restore changes.
    translate(pg_get_function_sqlbody(oid), '()', '')`,
  from: 'routines',
})

export const AGGREGATES: string = facts({
  what: 'object',
  exact: 'aggkind, agginitval, aggminitval',
  printed:
    'aggtransfn, aggfinalfn, aggcombinefn, aggmtransfn, aggminvtransfn, aggmfinalfn, aggtranstype::regtype, aggsortop::regoperator',
  from: 'routines r join pg_aggregate on aggfnoid = r.oid',
})

const IS_OWN_TYPE = ofApplication('typnamespace', 'typowner')

export const TYPES: string = objectFacts('pg_type', IS_OWN_TYPE, {
  exact: 'typtype, typnotnull',
  printed: `typinput, typoutput, format_type(typbasetype, typtypmod), typcollation::regcollation, pg_get_expr(typdefaultbin, 0, true),
    (select string_agg(pg_get_constraintdef(oid, true), ', ' order by conname) from pg_constraint where contypid = o.oid and contype = 'c'),
    (select string_agg(concat_ws(' ', attname, format_type(atttypid, atttypmod), attcollation::regcollation), ', ' order by attnum)
     from pg_attribute where attrelid = typrelid and not attisdropped)`,
})

export const ENUMS: string = objectFacts('pg_type', `typtype = 'e' and ${IS_OWN_TYPE}`, {
  exact: 'array(select enumlabel from pg_enum where enumtypid = o.oid order by enumsortorder)',
})

export const RANGES: string = objectFacts('pg_range, pg_type', `rngtypid = o.oid and ${IS_OWN_TYPE}`, {
  printed: `rngsubtype::regtype, rngcollation::regcollation, rngcanonical, ${nameOf('pg_opclass', 'rngsubopc')}`,
})

export const CASTS: string = objectFacts('pg_cast', ofApplication(), {
  exact: 'castcontext, castmethod',
  printed: 'castfunc::regprocedure',
})

export const COLLATIONS: string = objectFacts('pg_collation', ofApplication('collnamespace', 'collowner'), {
  // From version 16 on, PostgreSQL stores the ICU locale de_DE as de-DE.
  exact: `collprovider, collisdeterministic, ${localeName('collcollate')}, ${localeName('collctype')},
    replace(${optionalColumn('colllocale', 'colliculocale')}, '_', '-'), ${optionalColumn('collicurules')}`,
})

export const CONVERSIONS: string = objectFacts('pg_conversion', ofApplication('connamespace', 'conowner'), {
  printed: 'conforencoding, contoencoding, conproc, condefault',
})

export const OPERATORS: string = objectFacts('pg_operator', ofApplication('oprnamespace', 'oprowner'), {
  printed: 'oprcode, oprcom::regoperator, oprnegate::regoperator',
})

export const OPERATOR_CLASSES: string = objectFacts('pg_opclass', ofApplication('opcnamespace', 'opcowner'), {
  printed: `opcintype::regtype, opcdefault, ${nameOf('pg_opfamily', 'opcfamily')}`,
})

const IS_OWN_FAMILY = ofApplication('opfnamespace', 'opfowner')

export const OPERATOR_FAMILIES: string = objectFacts('pg_opfamily', IS_OWN_FAMILY, {})

export const FAMILY_OPERATORS: string = objectFacts('pg_amop, pg_opfamily', `amopfamily = o.oid and ${IS_OWN_FAMILY}`, {
  printed: 'amopstrategy, amoppurpose, amopopr::regoperator',
})

export const FAMILY_FUNCTIONS: string = objectFacts(
  'pg_amproc, pg_opfamily',
  `amprocfamily = o.oid and ${IS_OWN_FAMILY}`,
  {
    printed: 'amprocnum, amproc::regprocedure',
  },
)

export const ACCESS_METHODS: string = objectFacts('pg_am', ofApplication(), { printed: 'amtype, amhandler' })

export const LANGUAGES: string = objectFacts('pg_language', ofApplication(undefined, 'lanowner'), {
  printed: 'lanpltrusted, lanplcallfoid::regproc',
})

export const TRANSFORMS: string = facts({
  what: `format('the transform for %s language %s', ${shortName('trftype::regtype')}, ${nameOf('pg_language', 'trflang')})`,
  printed: 'trffromsql, trftosql',
  from: `pg_transform o where ${ofApplication()}`,
})

export const EVENT_TRIGGERS: string = objectFacts(
  'pg_event_trigger',
  `${ofApplication(undefined, 'evtowner')} and evtenabled <> 'D' and evtfoid not in ${OUR_FUNCTIONS}`,
  { exact: `evtevent, evtenabled, ${sorted('evttags')}`, printed: 'evtfoid::regproc' },
)

/** These extensions monitor or maintain one server, so each region may have its own. */
const SERVER_EXTENSIONS = `'^(pg_stat_|google_|rds_|(amcheck|azure|hypopg|neon|pageinspect|pg_(buffercache|cron|freespacemap|prewarm|qualstats|repack|squeeze|visibility|wait_sampling|walinspect)|pgaadauth|pgaudit|pgrowlocks|pgstattuple)$)'`

export const EXTENSIONS: string = facts({
  what: `'the extension ' || extname`,
  exact: '(select nspname from pg_namespace where oid = extnamespace)',
  from: `pg_extension where extname !~ ${SERVER_EXTENSIONS}`,
})

/** Extension versions are compared only within one major version of PostgreSQL, because each comes with its own. */
export const EXTENSION_VERSIONS: string = facts({
  what: `'the version of the extension ' || extname`,
  needs: [`'the extension ' || extname`, '(table major)'],
  exact: 'extversion',
  from: 'pg_extension',
})

export const FOREIGN_DATA_WRAPPERS: string = objectFacts(
  'pg_foreign_data_wrapper',
  ofApplication(undefined, 'fdwowner'),
  {
    printed: 'fdwhandler::regproc',
  },
)

/** Compares foreign servers without their options, because each region may reach one under another address. */
export const FOREIGN_SERVERS: string = objectFacts('pg_foreign_server', ofApplication(undefined, 'srvowner'), {
  printed: nameOf('pg_foreign_data_wrapper', 'srvfdw'),
})

export const SEARCH_CONFIGURATIONS: string = objectFacts('pg_ts_config', ofApplication('cfgnamespace', 'cfgowner'), {
  printed: nameOf('pg_ts_parser', 'cfgparser'),
})

/** Built-in configurations count too, because `ALTER TEXT SEARCH CONFIGURATION english` is common, and no dump has it. */
export const SEARCH_MAPPINGS: string = facts({
  what: `'the mappings of ' || object`,
  // A later major version may have more languages, so each fact is its own precondition.
  needs: [`'the mappings of ' || object`],
  printed: `string_agg(concat(maptokentype, ' ', mapdict::regdictionary), ', ' order by maptokentype, mapseqno)`,
  from: `(select oid, ${describe('o.tableoid', 'o.oid')} as object from pg_ts_config o offset 0) c
    left join pg_ts_config_map on mapcfg = c.oid group by object`,
})

export const SEARCH_DICTIONARIES: string = objectFacts('pg_ts_dict', ofApplication('dictnamespace', 'dictowner'), {
  printed: `${nameOf('pg_ts_template', 'dicttemplate')}, dictinitoption`,
})

export const SEARCH_PARSERS: string = objectFacts('pg_ts_parser', ofApplication('prsnamespace'), {
  printed: 'prsstart, prstoken, prsend, prsheadline, prslextype',
})

export const SEARCH_TEMPLATES: string = objectFacts('pg_ts_template', ofApplication('tmplnamespace'), {
  printed: 'tmplinit, tmpllexize',
})
