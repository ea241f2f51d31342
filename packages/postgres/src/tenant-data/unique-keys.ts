import { randomUUID } from 'node:crypto'
import { EVERY_KEY, formatTenant, MeridianError, messageOf } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { common, holds, union } from '../db/key-sets.ts'
import type { KeyType } from '../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../db/quoting.ts'
import { ownedRanges } from '../global/owner-calls.ts'
import { readUniqueRules } from '../setup/check/unique-rules.ts'
import type { UniqueRule } from '../setup/check/unique-rules.ts'
import { readInstallation } from '../stored/installation.ts'
import type { TenantTable } from './tenant-rows.ts'

// Keeps a restore from repeating a unique value that a row of another database has.
//
// Example: project 7 has passed from tenant 5 to tenant 77 since the export, and tenant 77 is restricted to eu-west. The
// primary key in us-east accepts project 7 for tenant 5 again, and a generated id has no claim. So the restore looks for each
// value that it has written in every other database that owns tenants.

const BATCH_ROWS = 20_000
/** The types of ids. Other values of a restricted tenant leave its region only as hashes. */
const ID_TYPES = new Set(['smallint', 'integer', 'bigint', 'uuid'])
/** The types, other than citext and numeric, whose equal values have the same text. */
const TYPES_WITH_ONE_TEXT = /^(?:text|character varying|bpchar|boolean|bytea|date|time(?:stamp)? with|inet$|macaddr)/

export interface OtherDatabases {
  /** The other databases that answer, by the name of their agent. */
  readonly reached: ReadonlyMap<string, Database>
  /** The remaining ones, with the reason. */
  readonly unreached: ReadonlyMap<string, string>
  /** Whether the tenant has a residency rule. */
  readonly isRestricted: boolean
}

/** How the values of one unique index are read at the owner, and found in another database. */
interface Search {
  /** SQL for the texts that stand for the value of a row. */
  readonly texts: readonly string[]
  /** A FROM clause with a WHERE. Each of its parameters is an array of one of those texts. */
  readonly matching: string
}

/**
 * Call it in the transaction of the restore, after its writes.
 *
 * @throws MeridianError INVALID_ARGUMENT for a duplicate; UNAVAILABLE if the owner of some tenants cannot be asked
 */
export async function checkUniqueKeys(
  db: Database,
  tables: readonly TenantTable[],
  others: OtherDatabases,
): Promise<void> {
  const installation = await readInstallation(db)
  const own = await ownedRanges(db)
  if (holds(union(own), EVERY_KEY)) return
  const before = await rangesOfEach(others)
  const owners = [...others.reached].filter(([name]) => before.get(name)?.length)
  let isNeeded = false
  for (const table of tables) {
    const listed = installation.tables.find((each) => quoteTable(each) === table.table)
    for (const rule of listed === undefined ? [] : await readUniqueRules(db, listed)) {
      if (rule.isInherited || rule.equalColumns.includes(table.tenantColumn)) continue
      // A row whose age is not above 0 was written by this transaction.
      const written = `from ${quoteTable(rule.table)} where ${table.condition} and age(xmin) <= 0 and (${rule.predicate})`
      const search = await planSearch(db, rule, written, others.isRestricted)
      if (search === undefined) continue
      isNeeded = true
      for await (const batch of batches(db, `select array[${search.texts.join(', ')}] as texts ${written}`))
        for (const [name, other] of owners)
          await refuseDuplicate(name, other, { rule, search, table, keyType: installation.keyType }, batch)
    }
  }
  if (!isNeeded) return
  // A tenant that has moved meanwhile may have been missed in both of its databases.
  const after = await rangesOfEach(others)
  const searched = [...before].flatMap(([name, ranges]) => common(ranges, after.get(name) ?? []))
  if (holds(union([...common(union(own), union(await ownedRanges(db))), ...searched]), EVERY_KEY)) return
  const reasons = [...others.unreached].map(([name, reason]) => `${name}: ${reason}`)
  throw cannotAsk(reasons.join('; ') || 'a tenant is moving, or has no owner')
}

const cannotAsk = (reason: string): MeridianError =>
  new MeridianError(
    'UNAVAILABLE',
    `cannot check the export's unique values in every database that owns tenants: ${reason}. No row was changed. Run the command again when all of them answer`,
  )

async function rangesOfEach({ reached }: OtherDatabases): Promise<Map<string, KeyRange[]>> {
  const ranges = new Map<string, KeyRange[]>()
  // The ranges of a database that fails stay uncovered.
  for (const [name, db] of reached) ranges.set(name, union(await ownedRanges(db).catch(() => [])))
  return ranges
}

/** Returns undefined if the restore has written no row of this index. */
async function planSearch(
  db: Database,
  rule: UniqueRule,
  written: string,
  isRestricted: boolean,
): Promise<Search | undefined> {
  const { parts, nullsConflict, isExclusion } = rule
  const typeNames = parts.map(({ sql }) => `format_type(pg_typeof(${sql}), -1)`)
  const [facts] = await rows<{ types: string[]; inexact: string[] }>(
    db,
    `select array[${typeNames.join(', ')}] as types,
       array(select ' collate ' || oid::regcollation from pg_collation where not collisdeterministic) as inexact ${written} limit 1`,
  )
  if (facts === undefined) return undefined
  const { types, inexact } = facts
  const from = `from ${quoteTable(rule.table)}`
  const canonical = parts.flatMap(({ sql }, at) =>
    isExclusion || inexact.some((collation) => sql.endsWith(collation))
      ? []
      : (canonicalText(sql, types[at] ?? '') ?? []),
  )
  if (isRestricted && canonical.length === parts.length && !types.every((type) => ID_TYPES.has(type))) {
    const texts = `array[${canonical.map((sql) => `${sql} collate "C"`).join(', ')}]::text`
    const hash = `case when ${nullsConflict} or num_nulls(${parts.map(({ sql }) => sql).join(', ')}) = 0
      then encode(sha256(convert_to(${quoteText(randomUUID())} || ${texts}, 'UTF8')), 'hex') end`
    return { texts: [hash], matching: `${from} where ${hash} in (select unnest($1::text[]))` }
  }
  const names = parts.map((_, at) => `meridian_value_${at}`)
  const conditions = parts.map(({ sql, operator }, at) => {
    const conflicts = `${sql} ${operator} ${names[at]}::${types[at]}`
    return nullsConflict ? `(${conflicts} or ${names[at]} is null and num_nulls(${sql}) = 1)` : conflicts
  })
  const given = parts.map((_, at) => `unnest($${at + 1}::text[])`).join(', ')
  return {
    texts: parts.map(({ sql }) => `case when num_nulls(${sql}) = 0 then concat(${sql}) collate "C" end`),
    matching: `${from}, rows from (${given}) meridian_values (${names.join(', ')}) where ${conditions.join(' and ')}`,
  }
}

/** SQL for a text that is the same exactly for equal values of this type. Undefined if none is known. */
function canonicalText(sql: string, type: string): string | undefined {
  if (/(?:^|\.)citext$/.test(type)) return `lower((${sql})::text collate "default")`
  if (type === 'numeric') return `trim_scale(${sql})::text`
  return ID_TYPES.has(type) || TYPES_WITH_ONE_TEXT.test(type) ? `(${sql})::text` : undefined
}

type Texts = readonly (string | null)[]

async function* batches(db: Database, query: string): AsyncGenerator<Texts[]> {
  await db.query(`declare meridian_written no scroll cursor for ${query}`)
  for (;;) {
    const batch = await rows<{ texts: Texts }>(db, `fetch ${BATCH_ROWS} from meridian_written`)
    if (batch.length === 0) break
    yield batch.map(({ texts }) => texts)
  }
  await db.query('close meridian_written')
}

interface Searched {
  readonly rule: UniqueRule
  readonly search: Search
  readonly table: TenantTable
  readonly keyType: KeyType
}

/** Searches only the rows that the database owns, because its copies of other tenants may be outdated. */
async function refuseDuplicate(name: string, db: Database, searched: Searched, batch: readonly Texts[]): Promise<void> {
  const { rule, search, table, keyType } = searched
  const tenant = quoteName(table.tenantColumn)
  // OFFSET keeps the planner from calling meridian.owns for every row of the table.
  const sql = `select tenant::text from (select ${tenant} as tenant ${search.matching} and (${rule.predicate}) offset 0) matches
    where meridian.owns(tenant::${keyType}) limit 1`
  const columns = search.texts.map((_, at) => batch.map((texts) => texts[at]))
  const [taken] = await rows<{ tenant: string | null }>(db, sql, columns).catch((error: unknown) => {
    throw cannotAsk(`${name}: ${messageOf(error)}`)
  })
  if (taken === undefined) return
  const holder = taken.tenant === null ? 'a global row' : `tenant ${formatTenant(taken.tenant)}`
  const kind = rule.isExclusion ? 'exclusion constraint' : 'unique index'
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${holder} in ${name} now has one of the export's values of the ${kind} ${rule.name}. Change it there first. No row was changed`,
  )
}
