// Building blocks for the catalog queries that describe a database as facts. A fact is one named property, such as a
// column's default. `definitions.ts` runs the queries in each region's database, and compares the facts to detect schema
// drift.

/** The parts of a query for facts. Each part is SQL. */
interface FactQuery {
  /** Names the fact for people, as in `the default of tasks.state`. */
  readonly what: string
  /** Names of other facts. This fact is compared only if both databases have them, so a missing table is reported once. */
  readonly needs?: readonly string[]
  /** Values that must be exactly equal. */
  readonly exact?: string
  /** Names and expressions that PostgreSQL has printed. They are normalized before they are compared. */
  readonly printed?: string
  /** The text after `FROM`. */
  readonly from: string
}

/** Builds a query for facts that must be the same in all databases. */
export const facts = ({ what, needs = [], exact = `''`, printed = `''`, from }: FactQuery): string =>
  `select (${what})::text collate "C", array[${needs.join(', ')}]::text[] collate "C",
     row(${exact})::text collate "C", concat_ws(' | ', ${printed}) collate "C" from ${from}`

/** Builds a query for facts that other facts need, and that may themselves be missing from a database. */
export const preconditions = (what: string, from: string): string =>
  `select (${what})::text collate "C", '{}'::text[] collate "C", null::text collate "C", '' collate "C" from ${from}`

/** Objects with a lower OID were created by `initdb`. */
export const FIRST_USER_OID = 16_384

/** Matches the roles with which managed services maintain their own objects. */
export const PROVIDER_ROLES = `'^(rds_|rdsadmin$|cloudsql|alloydb|azuresu$|azure_|supabase_|cloud_admin$|neon_)'`

/** SQL for the OIDs of the application's schemas. */
export const APPLICATION_SCHEMAS = `(select oid from pg_namespace where nspname !~ '^(pg_|information_schema$|meridian$)')`

/**
 * SQL: the catalog row `o` belongs to the application, and not to PostgreSQL, Meridian, an extension or a managed service.
 *
 * @param schema the column with the object's schema, if the catalog has one
 * @param owner the column with the object's owner, if the catalog has one
 */
export const ofApplication = (schema?: string, owner?: string): string =>
  [
    `o.oid >= ${FIRST_USER_OID}`,
    `not exists (select from pg_depend where classid = o.tableoid and objid = o.oid and objsubid = 0 and deptype in ('e', 'i'))`,
    ...(schema === undefined ? [] : [`o.${schema} in ${APPLICATION_SCHEMAS}`]),
    ...(owner === undefined ? [] : [`pg_get_userbyid(o.${owner}) !~ ${PROVIDER_ROLES}`]),
  ].join(' and ')

/** SQL for a printed name without the usual schemas. It also drops quotes, because each major version has other keywords. */
export const shortName = (name: string): string =>
  `regexp_replace((${name})::text, '"|\\m(public|pg_catalog)[.]', '', 'g')`

/** SQL for the name of any object, or NULL for the OID 0. */
export const nameOf = (catalog: string, oid: string): string =>
  `(pg_identify_object('${catalog}'::regclass, nullif(${oid}, 0), 0)).identity`

/** SQL for the kind and name of any object, as in `the cast (text AS mood)`. */
export const describe = (catalogOid: string, oid: string, column = '0'): string =>
  `(select 'the ' || type || ' ' || ${shortName('identity')} from pg_identify_object(${catalogOid}, ${oid}, ${column}))`

/**
 * Builds a query with one fact for each of the application's objects in a catalog.
 *
 * @param where selects the rows `o`; see {@link ofApplication}
 */
export const objectFacts = (catalog: string, where: string, values: Pick<FactQuery, 'exact' | 'printed'>): string =>
  facts({ what: describe('o.tableoid', 'o.oid'), ...values, from: `${catalog} o where ${where}` })

/** SQL for an array as text, in an order that no locale changes. */
export const sorted = (array: string): string =>
  `array_to_string(array(select item::text collate "C" from unnest(${array}) item order by 1), ', ')`

/** SQL for a column of the row `o` that some major versions lack, or have under another name. */
export const optionalColumn = (...names: string[]): string =>
  `coalesce(${names.map((name) => `to_jsonb(o) ->> '${name}'`).join(', ')})`

/** SQL for a locale name in one spelling: `en_US.UTF-8` and `en_US.utf8` are the same locale. */
export const localeName = (name: string): string =>
  `regexp_replace(replace(lower(${name}), 'utf-8', 'utf8'), '^posix$', 'c')`
