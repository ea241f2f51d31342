import { EVERY_KEY, MeridianError } from '@meridian/topology'
import { value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { common, minus, union } from '../../../db/key-sets.ts'
import { NO_TENANT, rangesCondition } from '../../../db/keys.ts'
import { formatTable, quoteTable, quoteText } from '../../../db/quoting.ts'
import { heldBy } from './databases.ts'
import type { Databases, Member } from './databases.ts'
import { addedSql, formerSql, hashesSql, removedSql } from './noted.ts'
import { bucketsSql, digestSql, inBucketsSql, readPatch } from './written.ts'
import type { Written } from './written.ts'

/** What the comparison works with. */
export interface Comparing {
  readonly databases: Pick<Databases, 'members' | 'keyType'>
  /** Runs `work` in the transaction of each of these. */
  readonly inEach: <T>(members: readonly Member[], work: (db: Database, member: Member) => Promise<T>) => Promise<T[]>
  /** Why one database's rows of this table must not replace those of the others. */
  readonly doubtAbout: (table: Written) => string | undefined
  /** Whether the table is new, or its rows were found equal before the transaction changed them. */
  readonly wasEqual: (table: Written) => boolean
  /** For patches. */
  readonly bytesLeft: () => number
  /** @param holders no other database may get it */
  readonly onPatch: (patch: string, holders: readonly Member[]) => void
}

export const areAllEqual = (all: readonly unknown[]): boolean =>
  new Set(all.map((each) => JSON.stringify(each))).size <= 1

const differs = (table: Written, why: string): MeridianError =>
  new MeridianError('INVALID_ARGUMENT', `the regions would have different rows in ${formatTable(table)}. ${why}`)

/** Rows of a table, and the databases that have them. */
interface Part {
  readonly condition: string
  /** In the order of the members. */
  readonly holders: readonly Member[]
}

/** Splits the rows of a table by who holds them. @param column as in {@link Written} */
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

/** A statement that tells what a transaction has made of a table, and its result in each database. */
export interface Compared {
  readonly table: Written
  readonly sql: string
  readonly digests: readonly string[]
}

/** Gives the statement for the digest of the rows with a condition. */
type Digest = (condition: string) => string

/**
 * Compares the rows of a table among those who hold them: only the written ones, if all are noted. Where they differ, as
 * by `now()` or random ids, the first holder's replace the others'.
 *
 * @throws MeridianError INVALID_ARGUMENT if that would not be right
 */
export async function equalize(comparing: Comparing, table: Written): Promise<Compared> {
  const { members, keyType } = comparing.databases
  const all = partsOf(comparing.databases, table.column)
  const parts = all.filter(({ holders }) => holders.length > 1)
  const isWhole = all.every(({ holders }) => holders.length === members.length)
  // No index on the tenant may lure PostgreSQL away from the places of the rows.
  const added = (condition: string): string => `${addedSql(table)} and (${condition}) is true`
  const removed: Digest = (condition) =>
    `select ${hashesSql(condition)} from ${removedSql(table, table.column, keyType)}`
  if (!isWhole) await assertHeld(comparing, table, table.notes === null ? (condition) => condition : added)

  const change: Digest = (condition) =>
    `select concat((${removed(condition)}), '/', (${digestSql(table, added(condition))}))`
  const changes = table.notes === null ? undefined : await digestsOf(comparing, parts, change)
  const isSameChoice = changes?.every((each) => areAllEqual(each.map(removedIn))) === true
  const digest: Digest = isSameChoice ? change : (condition) => digestSql(table, condition)
  const found = (isSameChoice && changes) || (await digestsOf(comparing, parts, digest))
  for (const [at, part] of parts.entries()) {
    const [first = '', ...others] = found[at] ?? []
    if (others.every((other) => other === first)) continue
    const doubt = comparing.doubtAbout(table)
    if (doubt !== undefined) throw differs(table, doubt)
    // A replay may choose other rows. To replace what it has added would then lose some.
    const guard = `(${removed(part.condition)}) = ${quoteText(removedIn(first))}`
    const rows = isSameChoice ? { where: added(part.condition), guard } : await differingRows(comparing, table, part)
    await patch(comparing, table, part, rows)
    ;[found[at] = []] = await digestsOf(comparing, [part], digest)
    if (!areAllEqual(found[at]))
      throw differs(table, 'Those of the lead could not be copied: look for a trigger that is enabled always')
  }
  const whole = [{ condition: 'true', holders: members }]
  const [digests = []] = isWhole && all.length === 1 ? found : await digestsOf(comparing, whole, digest)
  return { table, sql: digest('true'), digests }
}

const removedIn = (change: string): string => change.slice(0, change.indexOf('/'))

/** @returns for each part, that of each holder */
const digestsOf = ({ inEach }: Comparing, parts: readonly Part[], digest: Digest): Promise<string[][]> =>
  Promise.all(
    parts.map(({ holders, condition }) =>
      inEach(holders, async (db) => (await value<string>(db, digest(condition))) ?? ''),
    ),
  )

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

/** Reads the part in full. @throws unless its rows were equal before: a bad copy must not replace the owner's rows */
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
