import { EVERY_KEY, MeridianError } from '@meridian/topology'
import { value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { common, minus, union } from '../../../db/key-sets.ts'
import { NO_TENANT, rangesCondition } from '../../../db/keys.ts'
import { formatTable, quoteTable, quoteText } from '../../../db/quoting.ts'
import { readSpan, timelessDigestSql } from './clock-readings.ts'
import { heldBy } from './databases.ts'
import type { Databases, Member } from './databases.ts'
import { addedSql, formerSql, hashesSql, removedSql } from './noted.ts'
import { bucketsSql, digestSql, inBucketsSql, readPatch } from './written.ts'
import type { Written } from './written.ts'

// Makes the rows that a migration has written equal in all databases, before `meridian schema run` commits. Each region's
// database runs the statements itself, so `UPDATE t SET at = now()` leaves other values in each. This file compares digests,
// and overwrites differing rows with a patch: SQL that carries one database's rows, preferably those of the lead, the first
// member.
//
// A database may hold only some tenants, so rows are compared and copied only among their holders. Triggers note the row
// versions that the transaction removes and adds. If those notes are incomplete (`notes` is null), the whole table is
// compared.

/** What the comparison needs from the migration's transaction. */
export interface Comparing {
  readonly databases: Pick<Databases, 'members' | 'keyType'>
  /** Runs `work` inside the migration's open transaction in each of these databases. */
  readonly inEach: <T>(members: readonly Member[], work: (db: Database, member: Member) => Promise<T>) => Promise<T[]>
  /** Why one database's rows of this table must not replace those of the others, if more than the clock differs. */
  readonly doubtAbout: (table: Written) => string | undefined
  /** Whether the table is new, or its rows were found equal before the transaction changed them. */
  readonly wasEqual: (table: Written) => boolean
  /** The time zone of the tool's session. */
  readonly timeZone: string
  /** How many more bytes of patches fit into the journal, from which the transaction is replayed after a crash. */
  readonly bytesLeft: () => number
  /** Adds a patch to the journals of `holders`. No other database may get its rows. */
  readonly onPatch: (patch: string, holders: readonly Member[]) => void
}

export const areAllEqual = (all: readonly unknown[]): boolean =>
  new Set(all.map((each) => JSON.stringify(each))).size <= 1

const differs = (table: Written, why: string): MeridianError =>
  new MeridianError('INVALID_ARGUMENT', `the regions would have different rows in ${formatTable(table)}. ${why}`)

/** Rows of a table, and the databases that have them. */
interface Part {
  readonly condition: string
  /** The databases that hold these rows, in the order of `members`. */
  readonly holders: readonly Member[]
}

/**
 * Splits a table's rows by the databases that hold them.
 *
 * @param column the tenant column: empty for a global table, which has no tenants, and null for a table that is not
 *   replicated
 */
export function partsOf({ members, keyType }: Comparing['databases'], column: string | null): Part[] {
  if (column === null) return [{ condition: 'true', holders: members }]
  let parts = [{ keys: [EVERY_KEY], holders: [] as Member[] }]
  for (const member of members) {
    const held = heldBy(member.state)
    parts = parts
      .flatMap(({ keys, holders }) => [
        { keys: common(keys, held), holders: [...holders, member] },
        { keys: minus(keys, held), holders },
      ])
      .filter(({ keys }) => keys.length > 0)
  }
  return parts
    .map(({ keys, holders }) => ({
      condition: parts.length === 1 ? 'true' : rangesCondition(keyType, column, keys),
      holders,
    }))
    .filter(({ condition }) => condition !== '(false)')
}

/** A query for the digest of the transaction's effect on a table, and its result in each database. A replay is checked by it. */
export interface Compared {
  readonly table: Written
  readonly sql: string
  readonly digests: readonly string[]
}

/** Builds the query for the digest of the rows that meet an SQL condition. */
type Digest = (condition: string) => string

/**
 * Compares a table's rows among their holders: only the written rows, if all are noted. Where they differ, the first holder's
 * rows replace the others'.
 *
 * @throws MeridianError INVALID_ARGUMENT if replacing the rows could lose data, or a database would get rows that it must not
 *   hold
 */
export async function equalize(comparing: Comparing, table: Written): Promise<Compared> {
  const { members, keyType } = comparing.databases
  const all = partsOf(comparing.databases, table.column)
  const parts = all.filter(({ holders }) => holders.length > 1)
  const isHeldEverywhere = all.every(({ holders }) => holders.length === members.length)
  // `is true` keeps PostgreSQL from using an index on the tenant column, instead of fetching the rows by ctid.
  const added = (condition: string): string => `${addedSql(table)} and (${condition}) is true`
  const removed: Digest = (condition) =>
    `select ${hashesSql(condition)} from ${removedSql(table, table.column, keyType)}`
  if (!isHeldEverywhere) await assertHeld(comparing, table, table.notes === null ? (condition) => condition : added)

  const change: Digest = (condition) =>
    `select concat((${removed(condition)}), '/', (${digestSql(table, added(condition))}))`
  const changes = table.notes === null ? undefined : await digestsOf(comparing, parts, change)
  // If all holders have removed the same row versions, only the added ones can differ. Otherwise compare the whole table.
  const removedSameRows = changes?.every((each) => areAllEqual(each.map(removedIn))) === true
  const digest: Digest = removedSameRows ? change : (condition) => digestSql(table, condition)
  const found = (removedSameRows && changes) || (await digestsOf(comparing, parts, digest))
  for (const [at, part] of parts.entries()) {
    const [first = '', ...others] = found[at] ?? []
    if (others.every((other) => other === first)) continue
    const objection = comparing.doubtAbout(table)
    const condition = removedSameRows ? added(part.condition) : part.condition
    if (objection !== undefined && !(await differsOnlyByClock(comparing, table, { ...part, condition })))
      throw differs(table, objection)
    // A replay may change other rows, as with LIMIT. The patch would then lose rows, so it applies only if the same were
    // removed.
    const guard = `(${removed(part.condition)}) = ${quoteText(removedIn(first))}`
    const rows = removedSameRows ? { where: condition, guard } : await differingRows(comparing, table, part)
    await patch(comparing, table, part, rows)
    ;[found[at] = []] = await digestsOf(comparing, [part], digest)
    if (!areAllEqual(found[at]))
      throw differs(table, 'Those of the lead could not be copied: look for a trigger that is enabled always')
  }
  const whole = [{ condition: 'true', holders: members }]
  const [digests = []] = isHeldEverywhere && all.length === 1 ? found : await digestsOf(comparing, whole, digest)
  return { table, sql: digest('true'), digests }
}

const removedIn = (change: string): string => change.slice(0, change.indexOf('/'))

/** Returns, for each part, the digest in each of its holders. */
const digestsOf = ({ inEach }: Comparing, parts: readonly Part[], digest: Digest): Promise<string[][]> =>
  Promise.all(
    parts.map(({ holders, condition }) =>
      inEach(holders, async (db) => (await value<string>(db, digest(condition))) ?? ''),
    ),
  )

/** Whether the holders of a part have equal rows, except for timestamps that lie within the transaction. */
async function differsOnlyByClock(comparing: Comparing, table: Written, part: Part): Promise<boolean> {
  const spans = (await comparing.inEach(part.holders, readSpan)).filter((span) => span !== undefined)
  const digest: Digest = (condition) => timelessDigestSql(table, condition, spans, comparing.timeZone)
  return (await digestsOf(comparing, [part], digest)).every(areAllEqual)
}

async function assertHeld(
  { databases, inEach }: Comparing,
  table: Written,
  among: (condition: string) => string,
): Promise<void> {
  await inEach(databases.members, async (db, { node, state }) => {
    const foreign = rangesCondition(databases.keyType, table.column ?? '', minus([EVERY_KEY], union(state.copies)))
    if (!(await value(db, `select true from ${quoteTable(table)} where ${among(foreign)} limit 1`))) return
    throw differs(
      table,
      table.column === NO_TENANT
        ? `${node} has no copy of the global rows. \`meridian home move\` to the present home gives it one`
        : `${node} would get rows of a tenant that it does not hold. Insert them through the proxy`,
    )
  })
}

/**
 * Reads a part in full, and returns a condition for the hash buckets whose rows differ. Throws unless the rows were equal
 * before the transaction, because a corrupt replica must not overwrite the owner's rows.
 */
async function differingRows(comparing: Comparing, table: Written, part: Part): Promise<{ where: string }> {
  const { databases, inEach, wasEqual } = comparing
  const { condition, holders } = part
  const former: Digest = () =>
    `select ${hashesSql(condition)} from ${formerSql(table, table.column, databases.keyType)}`
  if (!wasEqual(table) && (table.isRewritten || !(await digestsOf(comparing, [part], former)).every(areAllEqual)))
    throw differs(
      table,
      'They differed before, or were changed in a way that hides how they were. ' +
        `If \`meridian postgres verify\` finds nothing, begin the transaction with: LOCK TABLE ${formatTable(table)}`,
    )
  const found = await inEach(holders, (db) => value<Record<string, string>>(db, bucketsSql(table, condition)))
  const buckets = [...new Set(found.flatMap((each) => Object.keys(each ?? {})))].filter(
    (bucket) => !areAllEqual(found.map((each) => each?.[bucket])),
  )
  return { where: `${condition} and ${inBucketsSql(table, buckets)}` }
}

async function patch(
  { inEach, bytesLeft, onPatch }: Comparing,
  table: Written,
  { holders }: Part,
  rows: Parameters<typeof readPatch>[2],
): Promise<void> {
  const [sql] = await inEach(holders.slice(0, 1), (db) => readPatch(db, table, rows, bytesLeft()))
  if (sql === undefined)
    throw differs(table, 'They are too many to copy. Use constants, or fill them with `meridian schema run --rows`')
  onPatch(sql, holders)
  await inEach(holders.slice(1), (db) => db.query(sql))
}
