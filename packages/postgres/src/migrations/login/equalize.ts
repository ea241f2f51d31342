import { EVERY_KEY, MeridianError } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { value } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { common, minus, union } from '../../key-sets.ts'
import { rangesCondition } from '../../keys.ts'
import { formatTable, quoteTable } from '../../quoting.ts'
import { heldBy } from './databases.ts'
import type { Databases, Member } from './databases.ts'
import { bucketsSql, digestSql, readPatch } from './written.ts'
import type { Written } from './written.ts'

/** What the comparison works with. */
export interface Comparing {
  readonly databases: Pick<Databases, 'members' | 'keyType'>
  /** Runs `work` in the transaction of each of these. */
  readonly inEach: <T>(members: readonly Member[], work: (db: Database, member: Member) => Promise<T>) => Promise<T[]>
  /** Why the lead's rows of this table may not be those of a single database. */
  readonly doubtAbout: (table: Written) => string | undefined
  /** For patches. */
  readonly bytesLeft: () => number
  readonly onPatch: (patch: string) => void
}

export const areAllEqual = (all: readonly unknown[]): boolean =>
  new Set(all.map((each) => JSON.stringify(each))).size <= 1

const differs = (table: Written, why: string): MeridianError =>
  new MeridianError('INVALID_ARGUMENT', `the regions would have different rows in ${formatTable(table)}. ${why}`)

/** The keys, by who holds them. */
function partsOf(members: readonly Member[]): { keys: KeyRange[]; holders: Member[] }[] {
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
}

/**
 * Compares the rows of a table. Where they differ, as by `now()` or random ids, the lead's replace the others'.
 *
 * @returns the digest of the whole table in each database
 * @throws MeridianError INVALID_ARGUMENT if that would not be right
 */
export async function equalize(comparing: Comparing, table: Written): Promise<string[]> {
  const { databases, inEach } = comparing
  const { members, keyType } = databases
  const digests = async (some: readonly Member[], condition?: string): Promise<string[]> =>
    inEach(some, async (db) => (await value<string>(db, digestSql(table, condition))) ?? '')
  const within = (keys: readonly KeyRange[]): string => rangesCondition(keyType, table.column ?? '', keys)
  const parts = table.column === null ? [] : partsOf(members).filter(({ keys }) => within(keys) !== '(false)')
  const whole = await digests(members)
  if (parts.every(({ holders }) => holders.length === members.length)) {
    if (areAllEqual(whole)) return whole
    await patch(comparing, table)
    const patched = await digests(members)
    if (areAllEqual(patched)) return patched
    throw differs(table, 'Those of the lead could not be copied: look for a trigger that is enabled always')
  }
  for (const { keys, holders } of parts)
    if (!areAllEqual(await digests(holders, within(keys))))
      throw differs(
        table,
        'Not every database holds every tenant, so values must not depend on the time, chance or a sequence',
      )
  await inEach(members, async (db, { node, state }) => {
    const foreign = within(minus([EVERY_KEY], union(state.copies)))
    if (await value(db, `select true from ${quoteTable(table)} where ${foreign} limit 1`))
      throw differs(table, `${node} would get rows of a tenant that it does not hold. Insert them through the proxy`)
  })
  return whole
}

async function patch({ databases, inEach, doubtAbout, bytesLeft, onPatch }: Comparing, table: Written): Promise<void> {
  const doubt = doubtAbout(table)
  if (doubt !== undefined) throw differs(table, doubt)
  const [lead, ...others] = databases.members
  const found = await inEach(databases.members, (db) => value<Record<string, string>>(db, bucketsSql(table)))
  const buckets = [...new Set(found.flatMap((each) => Object.keys(each ?? {})))].filter(
    (bucket) => !areAllEqual(found.map((each) => each?.[bucket])),
  )
  const [sql] = await inEach([lead], (db) => readPatch(db, table, buckets, bytesLeft()))
  if (sql === undefined)
    throw differs(table, 'They are too many to copy. Use constants, or fill them in batches through the proxy')
  onPatch(sql)
  await inEach(others, (db) => db.query(sql))
}
