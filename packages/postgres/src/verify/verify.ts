import { isMeridianError, MeridianError } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import { observe } from '../agent/observe.ts'
import { hasStream } from '../agent/state-queries.ts'
import type { Copy } from '../agent/state.ts'
import { readOldState } from '../agent/upgrade/old-state.ts'
import { isSame, readRelations } from '../check/catalog.ts'
import type { Relation } from '../check/catalog.ts'
import { findDuplicates } from '../check/duplicates.ts'
import type { Duplicate } from '../check/duplicates.ts'
import type { Database } from '../connection.ts'
import { fencedShards } from '../fence/fence.ts'
import { readInstallation } from '../install/installation.ts'
import { holds, overlapping } from '../key-sets.ts'
import { rangeCondition } from '../keys.ts'
import { formatTable } from '../quoting.ts'
import type { QualifiedName } from '../quoting.ts'
import { compare } from './compare.ts'
import type { Compared, Pair } from './compare.ts'
import { reachMark } from './reach-mark.ts'
import { SAME_TEXT, TableRows } from './table-rows.ts'

export interface VerifyOptions {
  /** How long a standby may need to reach a mark. Default 30 s. */
  readonly lagMsMax?: number
  /** Rows to name for each table and standby. Default 10. */
  readonly differentMax?: number
  readonly onProgress?: (text: string) => void
}

/** One table in two databases. */
export interface Comparison extends Compared {
  /** Undefined for a shared table: all its rows are compared with those of the first database. */
  readonly shard: ShardId | undefined
  readonly table: string
  readonly owner: string
  readonly standby: string
}

export interface Verified {
  readonly comparisons: readonly Comparison[]
  /** Owned by one of the databases, and followed by none of the others. */
  readonly withoutStandby: readonly ShardId[]
  /** What should have been compared and was not, with the reason. */
  readonly unchecked: readonly string[]
  /** Rows of one database that break a deferrable constraint. All databases may have them, and so be equal. */
  readonly duplicates: readonly (Duplicate & { readonly database: string; readonly table: string })[]
}

interface Member {
  readonly name: string
  readonly db: Database
  readonly relations: readonly Relation[]
}

const copiesOf = async (db: Database): Promise<readonly Copy[]> =>
  ((await readOldState(db)) ?? (await observe(db))).copies

/** Compares each shard's rows at its owner and its standbys, while they take writes. @param databases by a name for people */
export async function verify(databases: ReadonlyMap<string, Database>, options: VerifyOptions = {}): Promise<Verified> {
  const { lagMsMax = 30_000, differentMax = 10, onProgress } = options
  const members: Member[] = []
  for (const [name, db] of databases) {
    await db.query(SAME_TEXT)
    members.push({ name, db, relations: await readRelations(db) })
  }
  const [comparisons, withoutStandby, unchecked]: [Comparison[], ShardId[], string[]] = [[], [], []]
  const compareTable = async (
    [owner, standby]: readonly [Member, Member],
    shard: ShardId | undefined,
    table: QualifiedName,
    condition: string,
    caughtUp: Pair['caughtUp'],
  ): Promise<void> => {
    const [ours, theirs] = [owner, standby].map(({ relations }) => relations.find((each) => isSame(each, table)))
    const place = { shard, table: formatTable(table), owner: owner.name, standby: standby.name }
    const shape = (relation?: Relation): string =>
      JSON.stringify(relation?.columns.map(({ name, type }) => [name, type]))
    if (ours === undefined || shape(ours) !== shape(theirs)) {
      unchecked.push(`${place.table} has other columns in ${standby.name} than in ${owner.name}`)
      return
    }
    onProgress?.(`${place.table}${shard === undefined ? '' : ` of shard ${shard}`} in ${standby.name}`)
    const pair = { owner: owner.db, standby: standby.db, caughtUp }
    comparisons.push({ ...place, ...(await compare(new TableRows(ours, condition), pair, differentMax)) })
  }

  const owned = new Set<ShardId>()
  for (const owner of members) {
    const { tables, shared, keyType } = await readInstallation(owner.db)
    const others = members.filter((each) => each !== owner)
    for (const { id, range, state, leaseLeftMs } of await fencedShards(owner.db)) {
      if (state === 'closed' || leaseLeftMs === 0) continue
      owned.add(id)
      let isFollowed = false
      for (const standby of others) {
        const copies = overlapping(await copiesOf(standby.db), range).filter(hasStream)
        const [copy] = copies
        if (copy === undefined) continue
        isFollowed = true
        if (
          !holds(
            copies.filter((each) => each.state === 'following'),
            range,
          )
        ) {
          unchecked.push(`${standby.name} still makes its first copy of shard ${id}`)
          continue
        }
        const caughtUp = async (): Promise<void> => {
          if (await reachMark(owner.db, standby.db, copy.stream, lagMsMax)) return
          const what = `${standby.name} did not reach the mark of shard ${id} in ${lagMsMax} ms`
          throw new MeridianError('TOO_STALE', `${what}. See: meridian replication show`)
        }
        try {
          for (const table of tables)
            await compareTable([owner, standby], id, table, rangeCondition(keyType, table.column, range), caughtUp)
        } catch (error) {
          if (!isMeridianError(error, 'TOO_STALE')) throw error
          unchecked.push(error.message)
        }
      }
      if (!isFollowed) withoutStandby.push(id)
    }
    for (const standby of owner === members[0] ? others : [])
      for (const table of shared)
        await compareTable([owner, standby], undefined, table, 'true', () => Promise.resolve())
  }
  for (const { name, db } of members) {
    for (const { shard: id, state } of await copiesOf(db)) {
      if (['following', 'leading'].includes(state) && !owned.has(id))
        unchecked.push(`${name} has shard ${id}, and none of these databases takes its writes now`)
    }
  }
  const duplicates = []
  for (const member of members) duplicates.push(...(await duplicatesIn(member, differentMax)))
  return { comparisons, withoutStandby, unchecked, duplicates }
}

async function duplicatesIn({ name, db, relations }: Member, limit: number): Promise<Verified['duplicates']> {
  const found = []
  for (const listed of (await readInstallation(db)).tables) {
    const table = relations.find((each) => isSame(each, listed))
    for (const each of table ? await findDuplicates(db, table, listed.column, Math.max(1, limit)) : [])
      found.push({ database: name, table: formatTable(listed), ...each })
  }
  return found
}
