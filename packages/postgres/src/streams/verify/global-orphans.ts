import { setTimeout as delay } from 'node:timers/promises'
import { EVERY_KEY } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { holds, union } from '../../db/key-sets.ts'
import { rangesCondition } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { formatTable, quoteName } from '../../db/quoting.ts'
import { isSame } from '../../setup/catalog.ts'
import type { Relation } from '../../setup/catalog.ts'
import { formatRow, namingColumns, textsSql } from '../../setup/check/unique-rules.ts'
import { hasHome } from '../../stored/home-keys.ts'
import { readInstallation } from '../../stored/installation.ts'
import { GID_PREFIX } from '../../stored/mixed/protocol.ts'
import { isGlobalRowOf, joinOf, leadsToTenants, ownColumnsOf, readListedKeys } from '../../stored/foreign-keys.ts'
import type { ListedKey } from '../../stored/foreign-keys.ts'
import type { Orphan } from './orphans.ts'

// Part of `meridian postgres verify`: finds global rows that refer to a tenant's row which its owner lacks. No single database
// can tell: the home, which writes the global rows, rightly lacks the rows of a tenant that is restricted to another region.
// So the referring values that the home cannot resolve are looked up at every other owner. They are in all regions anyway.

const BATCH_ROWS = 5_000
const POLL_MS = 25

/** A database, and the ranges of tenants that it writes. */
export interface Owner {
  readonly name: string
  readonly db: Database
  readonly relations: readonly Relation[]
  readonly shards: readonly KeyRange[]
}

interface Referring {
  /** The texts that name the row. */
  readonly texts: (string | null)[]
  /** The texts of its referring columns. */
  readonly key: string[]
}

interface Search {
  readonly home: Owner
  readonly others: readonly Owner[]
  readonly keyType: KeyType
  readonly key: ListedKey
  readonly naming: readonly string[]
  readonly limit: number
}

/** @param limit the most rows to return for each constraint */
export async function findGlobalOrphans(
  owners: readonly Owner[],
  limit: number,
  waitMs: number,
): Promise<{ orphans: (Orphan & { database: string })[]; unchecked: string[] }> {
  const [orphans, unchecked]: [(Orphan & { database: string })[], string[]] = [[], []]
  for (const home of owners) {
    const { keyType } = await readInstallation(home.db)
    if (!home.shards.some((shard) => hasHome(keyType, shard))) continue
    const others = owners.filter((owner) => owner !== home && owner.shards.length > 0)
    // Old rows may violate a key that is NOT VALID.
    for (const key of (await readListedKeys(home.db)).filter((each) => leadsToTenants(each) && each.isValidated)) {
      const relation = home.relations.find((each) => isSame(each, key.child.table))
      const own = key.columns.map((column) => column.own)
      const naming = [...new Set([...(relation ? namingColumns(relation, key.child.tenant) : []), ...own])]
      const search = { home, others, keyType, key, naming, limit }
      const suspects = await unresolved(search)
      if (suspects.length === 0) continue
      const [table, parent] = [formatTable(key.child.table), formatTable(key.parent.table)]
      if (!holds(union(owners.flatMap(({ shards }) => shards)), EVERY_KEY)) {
        unchecked.push(`${key.name} of ${table} refers to rows of ${parent} that none of these databases owns now`)
        continue
      }
      // A mixed transaction that deletes both rows commits at the tenant's owner first.
      await awaitPrepared(home.db, waitMs)
      const confirmed = new Set(await unresolved(search))
      for (const row of suspects.filter((each) => confirmed.has(each)))
        orphans.push({ database: home.name, table, constraint: key.name, key: row, parent, isGlobal: true })
    }
  }
  return { orphans, unchecked }
}

/** Names the first global rows whose referenced row no owner has. */
async function unresolved({ home, others, keyType, key, naming, limit }: Search): Promise<string[]> {
  const lacksParent = ({ shards }: Owner): string => `not exists (select from ${key.parent.relation} p
    where ${joinOf(key)} and ${rangesCondition(keyType, key.parent.tenant, shards)})`
  const own = key.columns.map((column) => column.own)
  const typed = key.columns.map((column, at) => `(given ->> ${at})::${column.ownType} as ${quoteName(column.own)}`)
  await home.db.query(`declare meridian_referring no scroll cursor with hold for
    select ${textsSql(naming)} as texts, ${textsSql(own)} as key from ${key.child.relation} c
    where ${isGlobalRowOf(key)} and num_nulls(${ownColumnsOf(key)}) = 0 and ${lacksParent(home)} order by 1`)
  const found: Referring[] = []
  try {
    while (found.length < limit) {
      let batch = await rows<Referring>(home.db, `fetch ${BATCH_ROWS} from meridian_referring`)
      if (batch.length === 0) break
      for (const other of others) {
        const sql = `select array(select meridian_at::int - 1 from (select meridian_at, ${typed.join(', ')}
          from jsonb_array_elements($1) with ordinality e (given, meridian_at)) c where ${lacksParent(other)})`
        const keys = JSON.stringify(batch.map((row) => row.key))
        const lacking = new Set(await value<number[]>(other.db, sql, [keys]))
        batch = batch.filter((_, at) => lacking.has(at))
      }
      found.push(...batch)
    }
  } finally {
    // On a broken connection the first error is the one to report.
    await home.db.query('close meridian_referring').catch(() => {})
  }
  return found.slice(0, limit).map(({ texts }) => formatRow(naming, texts))
}

/** Waits until the mixed transactions that are prepared now have ended. */
async function awaitPrepared(db: Database, waitMs: number): Promise<void> {
  const prepared = `select array(select gid from pg_prepared_xacts where starts_with(gid, '${GID_PREFIX}'))`
  const [first, endMs] = [new Set(await value<string[]>(db, prepared)), performance.now() + waitMs]
  while (performance.now() < endMs && !first.isDisjointFrom(new Set(await value<string[]>(db, prepared))))
    await delay(POLL_MS)
}
