import type { QueryResult, QueryResultRow } from 'pg'
import type { Database } from '../../db/connection.ts'
import { quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { Relation } from '../../setup/catalog.ts'
import { differingBuckets, digestSql } from '../row-buckets.ts'
import type { Sides } from '../stall/trial.ts'

// Keeps a region from fetching millions of global rows that it already has. Example: eu-west takes over as the home, and
// ap-south is three commits behind it. Both databases sum the digests of their rows by hash buckets, and only the rows of
// unequal buckets cross the network.
//
// This relies on no position in the WAL, so it also holds after a promotion, a restore or a change by hand. Equal buckets
// have the same rows on both sides, so replacing all others gives exactly the source's rows.

/** A power of two. A table of ten million rows has about 300 in each bucket. */
const BUCKETS = 32_768

/** Rows of one table that are to become equal in two databases. */
export interface Selection {
  readonly table: Relation
  /** The published columns. */
  readonly columns: readonly string[]
  /** A unique key among the columns, if there is one. */
  readonly key: readonly string[] | undefined
  /** SQL that selects the rows in this database, and at the source. */
  readonly condition: string
  readonly sourceCondition: string
}

interface Bucket {
  readonly bucket: number
  readonly digest: string
  readonly bytes: number
}

const textOf = (columns: readonly string[]): string => `row(${columns.map(quoteName).join()})::text collate "C"`

const bucketOf = ({ key, columns }: Selection): string => `(hashtext(${textOf(key ?? columns)}) & ${BUCKETS - 1})`

/** `offset` makes PostgreSQL print each row only once, and keeps it from sorting whole rows. */
const bucketsSql = (selection: Selection, condition: string): string => `
  select bucket, sum(digest)::text as digest, sum(bytes)::float8 as bytes from (
    select bucket, ${digestSql('md5(image)')} as digest, octet_length(image) as bytes from (
      select ${bucketOf(selection)} as bucket, ${textOf(selection.columns)} as image
      from ${quoteTable(selection.table)} where ${condition} offset 0) images offset 0) digests
  group by bucket`

/**
 * Runs queries in one round trip, and returns the rows of each. Each frees its locks, because a table may have many partitions.
 *
 * @param snapshot the name of an exported snapshot to read at
 */
export async function selectEach<Row extends QueryResultRow>(
  db: Database,
  queries: readonly string[],
  snapshot?: string,
): Promise<Row[][]> {
  if (queries.length === 0) return []
  const statements = [
    'begin isolation level repeatable read, read only',
    ...(snapshot === undefined ? [] : [`set transaction snapshot ${quoteText(snapshot)}`]),
    'savepoint unlocked',
    ...queries.map((query) => `${query}; rollback to unlocked`),
    'rollback',
  ]
  const results = await db.query<Row>(statements.join(';')).catch(async (error: unknown) => {
    // On a broken connection the first error is the one to report.
    await db.query('rollback').catch(() => {})
    throw error
  })
  return [results as QueryResult<Row>].flat().flatMap(({ command, rows }) => (command === 'SELECT' ? [rows] : []))
}

/**
 * Narrows each selection to the buckets that differ from the source's snapshot, and leaves out the tables that are equal.
 * Nothing may change the selected rows in this database.
 *
 * @returns with each selection, the size of the source's rows as text
 */
export async function narrowToDifferences(
  { db, owner }: Sides,
  selections: readonly Selection[],
  snapshot: string,
): Promise<(Selection & { readonly bytes: number })[]> {
  const [here, there] = await Promise.all([
    selectEach<Bucket>(
      db,
      selections.map((each) => bucketsSql(each, each.condition)),
    ),
    selectEach<Bucket>(
      owner,
      selections.map((each) => bucketsSql(each, each.sourceCondition)),
      snapshot,
    ),
  ])
  return selections.flatMap((selection, at) => {
    const [own, theirs] = [byNumber(here[at]), byNumber(there[at])]
    const unequal = differingBuckets(own, theirs)
    if (unequal.length === 0) return []
    const bytes = unequal.reduce((sum, bucket) => sum + (theirs.get(bucket)?.bytes ?? 0), 0)
    const hasEqual = own.keys().some((bucket) => own.get(bucket)?.digest === theirs.get(bucket)?.digest)
    const narrowed = (condition: string): string =>
      hasEqual ? `(${condition}) and ${bucketOf(selection)} = any('{${unequal.join()}}')` : condition
    const { condition, sourceCondition } = selection
    return [{ ...selection, condition: narrowed(condition), sourceCondition: narrowed(sourceCondition), bytes }]
  })
}

const byNumber = (buckets: readonly Bucket[] = []): Map<number, Bucket> =>
  new Map(buckets.map((each) => [each.bucket, each]))
