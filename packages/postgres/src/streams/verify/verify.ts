import { isMeridianError, MeridianError } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import { holds, union } from '../../db/key-sets.ts'
import { NO_TENANT, rangeIndexSql, rangesCondition } from '../../db/keys.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { CLAIMS, copiedTables, TOMBSTONES } from '../../db/tables-file.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { isSame, readRelations } from '../../setup/catalog.ts'
import type { Relation } from '../../setup/catalog.ts'
import { findDuplicates } from '../../setup/check/duplicates.ts'
import type { Duplicate } from '../../setup/check/duplicates.ts'
import { unlistedTables } from '../../setup/install/unlisted.ts'
import { fencedShards } from '../../stored/fence/fence.ts'
import { hasHome, tablesWith } from '../../stored/home-keys.ts'
import { readInstallation } from '../../stored/installation.ts'
import { observe } from '../../stored/observe.ts'
import { hasStream } from '../../stored/state-queries.ts'
import { atHome } from '../home/home-copy.ts'
import { findOpenCascades } from './cascades.ts'
import type { OpenCascade } from './cascades.ts'
import { compare } from './compare.ts'
import type { Compared } from './compare.ts'
import { coverageOf, shardsText } from './coverage.ts'
import type { Followed, OwnedShard } from './coverage.ts'
import { findGlobalOrphans } from './global-orphans.ts'
import { findOrphans } from './orphans.ts'
import type { Orphan } from './orphans.ts'
import { reachMark } from './reach-mark.ts'
import { SAME_TEXT, TableRows } from './table-rows.ts'

// Implements `meridian postgres verify`, which checks that the regions' databases agree while applications keep
// writing. Each shard, a range of tenants, is written by one database, its owner, and reaches its standbys through a
// stream (subscription). Marks are heartbeat rows in a stream, which show that a standby has caught up. Global rows
// belong to no tenant, and are written by one region, the home. Shared tables are not replicated: the user fills them
// alike in every region.

export interface VerifyOptions {
  /** How long a standby may need to reach a mark. Default 30 s. */
  readonly lagMsMax?: number
  /** Rows to name for each table and pair of databases. Default 10. */
  readonly differentMax?: number
  readonly onProgress?: (text: string) => void
}

/** The rows of one shard and table in two databases. */
export interface Comparison extends Compared {
  /** Undefined for a shared table: all its rows are compared with those of the first database. */
  readonly shard: ShardId | undefined
  readonly table: string
  readonly owner: string
  readonly standby: string
  /** Some tenants of the shard were left out. `unchecked` says why. */
  readonly isPartial?: true
}

export interface Verified {
  readonly comparisons: readonly Comparison[]
  /** Shards that one of the databases owns, and none of the others replicates. */
  readonly withoutStandby: readonly ShardId[]
  /** What should have been compared and was not, with the reason. */
  readonly unchecked: readonly string[]
  /** Rows of one database that break a deferrable constraint. All databases may have them, and so be equal. */
  readonly duplicates: readonly (Duplicate & { readonly database: string; readonly table: string })[]
  /**
   * Rows that refer to a global row which is gone, for example after a failover of the home, and global rows that refer to a
   * tenant's row which is gone. Reported only for their owner.
   */
  readonly orphans: readonly (Orphan & { readonly database: string })[]
  /** Cascades of deleted global rows that do not end. */
  readonly cascades: readonly (OpenCascade & { readonly database: string })[]
  /** Tables that Meridian's configuration does not list. Their rows stay behind when a tenant moves. */
  readonly unlisted: readonly { readonly database: string; readonly table: string }[]
}

interface Member {
  readonly name: string
  readonly db: Database
  readonly relations: readonly Relation[]
}

/** Two databases, and where their results go. */
interface Task extends Required<VerifyOptions> {
  readonly owner: Member
  readonly standby: Member
  readonly comparisons: Comparison[]
  readonly unchecked: string[]
}

/**
 * Compares each shard's rows at its owner and its standbys, and checks the constraints that replication does not
 * enforce.
 *
 * @param databases connections, by the name to show in the results
 */
export async function verify(databases: ReadonlyMap<string, Database>, options: VerifyOptions = {}): Promise<Verified> {
  const { lagMsMax = 30_000, differentMax = 10, onProgress = () => {} } = options
  const members: Member[] = []
  const unlisted: Verified['unlisted'][number][] = []
  for (const [name, db] of databases) {
    await db.query(SAME_TEXT)
    const installation = await readInstallation(db)
    members.push({
      name,
      db,
      relations: await readRelations(db, [...copiedTables(installation), ...installation.shared]),
    })
    for (const table of await unlistedTables(db, installation))
      unlisted.push({ database: name, table: formatTable(table) })
  }
  const [comparisons, unchecked, owned]: [Comparison[], string[], OwnedShard[]] = [[], [], []]
  const followed = new Set<ShardId>()
  const orphans: Verified['orphans'][number][] = []
  const cascades: Verified['cascades'][number][] = []
  for (const owner of members) {
    const shards = await ownedShards(owner)
    owned.push(...shards)
    onProgress(`the foreign keys of ${owner.name}`)
    orphans.push(...(await orphansIn(owner, members, shards, { lagMsMax, differentMax })))
    for (const each of await findOpenCascades(owner.db, lagMsMax)) cascades.push({ database: owner.name, ...each })
    for (const standby of members.filter((each) => each !== owner)) {
      const task = { owner, standby, comparisons, unchecked, lagMsMax, differentMax, onProgress }
      const coverage = coverageOf(shards, await observe(owner.db), await observe(standby.db))
      for (const id of coverage.streamed) followed.add(id)
      for (const [reason, ids] of coverage.gaps) unchecked.push(`${standby.name}, ${shardsText(ids)}: ${reason}`)
      for (const [stream, some] of coverage.followed) await compareShards(task, stream, some)
      if (owner === members[0]) await compareShared(task)
    }
  }
  onProgress('the foreign keys of the global rows')
  // The comparisons may have taken long, so the owners are read again.
  const owners = await Promise.all(members.map(async (member) => ({ ...member, shards: await ownedShards(member) })))
  const ofGlobalRows = await findGlobalOrphans(owners, Math.max(1, differentMax), lagMsMax)
  orphans.push(...ofGlobalRows.orphans)
  unchecked.push(...ofGlobalRows.unchecked)
  const written = union(owned)
  const duplicates = []
  for (const member of members) {
    // Ranges that are replicated or recorded as owned here, but for which no owner was found above.
    const ownerless = (await observe(member.db)).copies.filter(
      (copy) => ['following', 'leading'].includes(copy.state) && !holds(written, copy),
    )
    const ids = [...new Set(ownerless.map(({ shard }) => shard))]
    if (ids.length > 0)
      unchecked.push(`${member.name} has ${shardsText(ids)}, whose writes none of these databases takes now`)
    onProgress(`the unique constraints of ${member.name}`)
    duplicates.push(...(await duplicatesIn(member, differentMax)))
  }
  const withoutStandby = owned.map(({ id }) => id).filter((id) => !followed.has(id))
  // Users expect to see only their own tables, so Meridian's tombstones and claims are shown only if they differ.
  const shown = comparisons.filter(
    ({ table, different, hasMore }) =>
      ![TOMBSTONES, CLAIMS].map(formatTable).includes(table) || different.length > 0 || hasMore,
  )
  return { comparisons: shown, withoutStandby, unchecked, duplicates, orphans, cascades, unlisted }
}

/** A database counts as a shard's owner if its fence, the check of writes, has not closed the shard and has a valid lease. */
const ownedShards = async ({ db }: Member): Promise<OwnedShard[]> =>
  (await fencedShards(db)).flatMap(({ id, range, state, leaseLeftMs }) =>
    state === 'closed' || leaseLeftMs === 0 ? [] : [{ id, ...range }],
  )

/** Finds orphans, and confirms them once the home's stream has caught up: after a failover, a global row may be on its way. */
async function orphansIn(
  { name, db, relations }: Member,
  members: readonly Member[],
  shards: readonly OwnedShard[],
  { lagMsMax, differentMax }: Pick<Task, 'lagMsMax' | 'differentMax'>,
): Promise<Verified['orphans']> {
  const installation = await readInstallation(db)
  const find = (): Promise<Orphan[]> => findOrphans(db, installation, relations, shards, Math.max(1, differentMax))
  if ((await find()).length === 0) return []
  const state = await observe(db)
  const copy = atHome(state, state.copies)
  for (const home of members)
    if (copy && hasStream(copy) && copy.source === (await observe(home.db)).node)
      await reachMark(home.db, db, copy.stream, lagMsMax)
  return (await find()).map((orphan) => ({ database: name, ...orphan }))
}

/** Compares the shards of one stream, which share one pass over each table. */
async function compareShards(task: Task, stream: string, shards: readonly Followed[]): Promise<void> {
  const { owner, standby, comparisons, unchecked, lagMsMax, differentMax } = task
  const installation = await readInstallation(owner.db)
  const { keyType } = installation
  const caughtUp = async (): Promise<void> => {
    if (await reachMark(owner.db, standby.db, stream, lagMsMax)) return
    const what = `${standby.name} did not reach the mark of ${shardsText(shards.map(({ id }) => id))} in ${lagMsMax} ms`
    throw new MeridianError('TOO_STALE', `${what}. See: meridian replication show`)
  }
  const keys = shards.flatMap(({ parts }) => parts)
  const results: [ShardedTable, (part: number) => Compared][] = []
  try {
    // Wait even if all tables are equal, so that a stalled stream is reported.
    await caughtUp()
    const tables = tablesWith(installation, keys)
    for (const table of tables) {
      const relation = beginTable(task, table, tables)
      if (relation === undefined) continue
      const rows = new TableRows(
        relation,
        rangesCondition(keyType, table.column, keys),
        rangeIndexSql(keyType, table.column, shards),
      )
      results.push([table, await compare(rows, { owner: owner.db, standby: standby.db, caughtUp }, differentMax)])
    }
  } catch (error) {
    if (!isMeridianError(error, 'TOO_STALE')) throw error
    unchecked.push(error.message)
  }
  // Discard the results of shards that left the stream meanwhile, by a move or after a bad row. Their rows may rightly differ.
  const stillReplicated = (await observe(standby.db)).copies.filter(
    (copy) => copy.state === 'following' && copy.stream === stream,
  )
  const gone: ShardId[] = []
  for (const [at, { id, parts, isPartial }] of shards.entries()) {
    const isHome = parts.some((part) => hasHome(keyType, part))
    if (!parts.every((part) => holds(stillReplicated, part))) gone.push(id)
    else
      for (const [table, resultOf] of results.filter(([{ column }]) => isHome || column !== NO_TENANT))
        comparisons.push({ shard: id, ...placeOf(task, table), ...resultOf(at), ...(isPartial && { isPartial }) })
  }
  if (gone.length > 0)
    unchecked.push(`${standby.name}, ${shardsText(gone)}: the copy left its stream during the comparison. Try again`)
}

async function compareShared(task: Task): Promise<void> {
  const pair = { owner: task.owner.db, standby: task.standby.db, caughtUp: () => Promise.resolve() }
  const { shared } = await readInstallation(pair.owner)
  for (const table of shared) {
    const relation = beginTable(task, table, shared)
    const resultOf = relation && (await compare(new TableRows(relation, 'true'), pair, task.differentMax))
    if (resultOf) task.comparisons.push({ shard: undefined, ...placeOf(task, table), ...resultOf(0) })
  }
}

const placeOf = ({ owner, standby }: Task, table: QualifiedName): Pick<Comparison, 'table' | 'owner' | 'standby'> => ({
  table: formatTable(table),
  owner: owner.name,
  standby: standby.name,
})

/** Reports progress, and returns the table's definition. If its columns differ, notes it as unchecked and returns undefined. */
function beginTable(
  { owner, standby, unchecked, onProgress }: Task,
  table: QualifiedName,
  all: readonly QualifiedName[],
): Relation | undefined {
  onProgress(
    `table ${all.indexOf(table) + 1} of ${all.length}: ${formatTable(table)} of ${owner.name} in ${standby.name}`,
  )
  const [ours, theirs] = [owner, standby].map(({ relations }) => relations.find((each) => isSame(each, table)))
  const shape = (relation?: Relation): string => JSON.stringify(relation?.columns.map(({ name, type }) => [name, type]))
  if (ours !== undefined && shape(ours) === shape(theirs)) return ours
  unchecked.push(`${formatTable(table)} has other columns in ${standby.name} than in ${owner.name}`)
  return undefined
}

async function duplicatesIn({ name, db, relations }: Member, limit: number): Promise<Verified['duplicates']> {
  const found = []
  for (const listed of copiedTables(await readInstallation(db))) {
    const table = relations.find((each) => isSame(each, listed))
    for (const each of table ? await findDuplicates(db, table, listed.column, Math.max(1, limit)) : [])
      found.push({ database: name, table: formatTable(listed), ...each })
  }
  return found
}
