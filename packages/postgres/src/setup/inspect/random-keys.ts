import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { isOwnKey, uniqueIndexesSql } from '../../stored/claims/unique-index-sql.ts'
import { isSame, LISTED_IN_PARAMETERS } from '../catalog.ts'
import type { Relation } from '../catalog.ts'

// Finds the text primary keys whose values are random, such as the `varchar(36)` in which an ORM stores a UUID.
//
// Meridian normally keeps a value unique across regions by a claim, a row that reserves it in one database, the home. Each insert
// in another region then waits for the home. Two regions do not generate the same random value, so `meridian postgres inspect`
// proposes to exempt these indexes from claims.

/** An index that needs no claims. */
export interface RandomKey extends QualifiedName {
  readonly reason: string
}

const SAMPLE_ROWS = 1_000
/**
 * The formats of random ids. Digests and UUIDs of versions 3 and 5 are left out, because equal inputs give equal values. The
 * second pattern is a UUID without hyphens. An ordinary string could match all but the first by chance, so these need `rowsMin`
 * values as evidence.
 */
const FORMATS = [
  { name: 'UUIDs', rowsMin: 1, pattern: /^[\da-f]{8}-[\da-f]{4}-[1467][\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/i },
  { name: 'UUIDs', rowsMin: 5, pattern: /^[\da-f]{12}[47][\da-f]{3}[89ab][\da-f]{15}$/i },
  { name: 'ULIDs', rowsMin: 5, pattern: /^0[1-7](?=.*[a-z])[\da-hjkmnp-tv-z]{24}$/i },
  { name: 'CUIDs', rowsMin: 5, pattern: /^c[\da-z]{24}$/ },
] as const

/** A primary key of one text column. `schema` and `name` are those of its index. */
interface TextKey extends QualifiedName {
  readonly table: QualifiedName
  readonly column: string
  /** The column's default calls a UUID generator, such as `gen_random_uuid()`, perhaps with a cast. */
  readonly hasRandomDefault: boolean
  /** The column has the length of a UUID with hyphens. */
  readonly fitsUuid: boolean
}

/**
 * A query for the primary keys of the tenant tables that would get claims (`skipped is null`), and that consist of one text
 * column which is no foreign key. `$1` has the tables' quoted names, and `$2` their tenant columns.
 */
const TEXT_KEYS = `select nspname as schema, x.relname as name, json_build_object('schema', nspname, 'name', c.relname) as table, attname as column,
    coalesce(pg_get_expr(adbin, adrelid) ~ '^[(]?[\\w.]*(random_uuid|uuid\\w*v[147]\\w*)[(][)]([)]::[a-z ]+)?$', false) as "hasRandomDefault",
    format_type(atttypid, atttypmod) ~ '[(]36[)]$' as "fitsUuid"
  from (${uniqueIndexesSql(LISTED_IN_PARAMETERS)}) u join pg_index i using (indexrelid) join pg_class x on x.oid = indexrelid
    join pg_class c on c.oid = indrelid join pg_namespace n on n.oid = c.relnamespace
    join pg_attribute on attrelid = indrelid and attnum = indkey[0] join pg_type y on y.oid = atttypid
    left join pg_attrdef on adrelid = attrelid and adnum = attnum
  where skipped is null and typcategory = 'S' and ${isOwnKey('i')} order by 1, 2`

/**
 * Reads some keys of each tenant table that the session may read. A table without rows is judged by its default. Without one,
 * a key of 36 characters counts as random if such keys of other tables have UUIDs.
 *
 * @param relations all relations of the database
 */
export async function findRandomKeys(
  db: Database,
  tenantTables: readonly (QualifiedName & { readonly column: string })[],
  relations: readonly Relation[],
): Promise<RandomKey[]> {
  const listed = [tenantTables.map(quoteTable), tenantTables.map(({ column }) => column)]
  const found: RandomKey[] = []
  const empty: RandomKey[] = []
  let hasSeenUuids = false
  for (const { schema, name, table, column, hasRandomDefault, fitsUuid } of await rows<TextKey>(
    db,
    TEXT_KEYS,
    listed,
  )) {
    if (relations.find((each) => isSame(each, table))?.isReadable !== true) continue
    const sql = `select left(${quoteName(column)}::text, 40) as key from ${quoteTable(table)} limit ${SAMPLE_ROWS}`
    const keys = (await rows<{ key: string }>(db, sql)).map(({ key }) => key)
    const format = FORMATS.find(
      ({ rowsMin, pattern }) => keys.length >= rowsMin && keys.every((key) => pattern.test(key)),
    )
    hasSeenUuids ||= fitsUuid && format?.name === 'UUIDs'
    if (format !== undefined)
      found.push({ schema, name, reason: `${column} has ${format.name} in all rows that were read` })
    else if (keys.length === 0 && hasRandomDefault)
      found.push({ schema, name, reason: `the default of ${column} is a UUID` })
    else if (keys.length === 0 && fitsUuid)
      empty.push({ schema, name, reason: `the table is empty, and other keys of 36 characters have UUIDs` })
  }
  return hasSeenUuids ? [...found, ...empty] : found
}
