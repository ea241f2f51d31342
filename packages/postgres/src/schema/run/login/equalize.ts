import { EVERY_KEY, MeridianError } from '@meridian/topology'
import { value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { common, minus, union } from '../../../db/key-sets.ts'
import { NO_TENANT, rangesCondition } from '../../../db/keys.ts'
import { formatTable, quoteTable } from '../../../db/quoting.ts'
import { heldBy } from './databases.ts'
import type { Databases, Member } from './databases.ts'
import { bucketsSql, digestSql, readPatch } from './written.ts'
import type { Written } from './written.ts'

/** What the comparison works with. */
export interface Comparing {
  readonly databases: Pick<Databases, 'members' | 'keyType'>
  /** Runs `work` in the transaction of each of these. */
  readonly inEach: <T>(members: readonly Member[], work: (db: Database, member: Member) => Promise<T>) => Promise<T[]>
  /** Why one database's rows of this table must not replace those of the others. */
  readonly doubtAbout: (table: Written) => string | undefined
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

/**
 * Compares the rows of a table among those who hold them. Where they differ, as by `now()` or random ids, the first
 * holder's replace the others'.
 *
 * @returns the digest of the whole table in each database
 * @throws MeridianError INVALID_ARGUMENT if that would not be right
 */
export async function equalize(comparing: Comparing, table: Written): Promise<string[]> {
  const { databases, inEach } = comparing
  const { members } = databases
  const digests = (some: readonly Member[], condition?: string): Promise<string[]> =>
    inEach(some, async (db) => (await value<string>(db, digestSql(table, condition))) ?? '')
  const parts = partsOf(databases, table.column)
  const isWhole = parts.every(({ holders }) => holders.length === members.length)
  if (!isWhole) await assertHeld(comparing, table)
  let last: string[] = []
  for (const part of parts.filter(({ holders }) => holders.length > 1)) {
    if (areAllEqual((last = await digests(part.holders, part.condition)))) continue
    await patch(comparing, table, part)
    if (!areAllEqual((last = await digests(part.holders, part.condition))))
      throw differs(table, 'Those of the lead could not be copied: look for a trigger that is enabled always')
  }
  return isWhole && parts.length === 1 ? last : digests(members)
}

async function assertHeld({ databases, inEach }: Comparing, table: Written): Promise<void> {
  await inEach(databases.members, async (db, { node, state }) => {
    const foreign = rangesCondition(databases.keyType, table.column ?? '', minus([EVERY_KEY], union(state.copies)))
    if (!(await value(db, `select true from ${quoteTable(table)} where ${foreign} limit 1`))) return
    throw differs(
      table,
      table.column === NO_TENANT
        ? `${node} has no copy of the global rows. \`meridian home move\` to the present home gives it one`
        : `${node} would get rows of a tenant that it does not hold. Insert them through the proxy`,
    )
  })
}

async function patch(comparing: Comparing, table: Written, { condition, holders }: Part): Promise<void> {
  const { inEach, doubtAbout, bytesLeft, onPatch } = comparing
  const doubt = doubtAbout(table)
  if (doubt !== undefined) throw differs(table, doubt)
  const found = await inEach(holders, (db) => value<Record<string, string>>(db, bucketsSql(table, condition)))
  const buckets = [...new Set(found.flatMap((each) => Object.keys(each ?? {})))].filter(
    (bucket) => !areAllEqual(found.map((each) => each?.[bucket])),
  )
  const [sql] = await inEach(holders.slice(0, 1), (db) => readPatch(db, table, condition, buckets, bytesLeft()))
  if (sql === undefined)
    throw differs(table, 'They are too many to copy. Use constants, or fill them in batches through the proxy')
  onPatch(sql, holders)
  await inEach(holders.slice(1), (db) => db.query(sql))
}
