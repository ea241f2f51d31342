import { homeTenant, keyOfTenant } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { durably } from '../stored/durably.ts'
import { readInstallation } from '../stored/installation.ts'
import { tableFacts } from '../streams/lost/changes.ts'
import type { Change } from '../streams/lost/changes.ts'
import { keepLostCounts } from '../streams/lost/count-lost.ts'
import { heldKey } from '../streams/lost/halves.ts'
import { UNLISTED } from '../streams/lost/list-lost.ts'
import { scriptOf } from '../streams/lost/script.ts'

// Removes an erased tenant's rows from the quarantine, the list of transactions that a failover has lost.

/**
 * SQL: the `change` has a row of the tenant $1, or of an unknown tenant if that is NULL. The list counts a directory row as a
 * global row, so its values are read. They do not tell the tenant if a delete has left only the key, or if the row belongs to
 * the tenant of a parent row, which may be lost or erased too.
 */
const IS_OF_TENANT = `(change ->> 'tenant' is not distinct from $1 or change ->> 'newTenant' = $1 or exists (
  select from json_to_recordset($2) d (schema text, name text, "column" text, tenant text)
  where (schema, name, tenant) = (change ->> 'schema', change ->> 'table', change ->> 'tenant')
    and case when coalesce(change -> 'new' -> "column", change -> 'old' -> "column", change -> 'key' -> "column") is null then $1 is null
    else $1 in (change -> 'new' ->> "column", change -> 'old' ->> "column", change -> 'key' ->> "column") end))`

/** The value of $2. It has the tenant tables too, because each may have been a directory table when a transaction was lost. */
async function tablesOf(db: Database): Promise<string> {
  const { directory = [], tables, keyType } = await readInstallation(db)
  return JSON.stringify([...directory, ...tables].map((table) => ({ ...table, tenant: homeTenant(keyType) })))
}

/** The numbers of the entries with rows of a tenant. @param tenant null for rows whose tenant is unknown */
export async function entriesWith(db: Database, tenant: string | null): Promise<string[]> {
  const sql = `select distinct n from meridian.lost, json_array_elements(document::json -> 'changes') change where ${IS_OF_TENANT}`
  return (await rows<{ n: string }>(db, sql, [tenant, await tablesOf(db)])).map(({ n }) => n)
}

/** The changes of other tenants in the same transactions stay, and so does the notice that a list is incomplete. */
export async function eraseFromQuarantine(db: Database, tenant: string): Promise<void> {
  const tables = [...(await tableFacts(db)).values()]
  const erase = async (n: string): Promise<unknown> => {
    const sql = `select id, document::json, array(select ${IS_OF_TENANT} is not true
      from json_array_elements(document::json -> 'changes') change) as stays from meridian.lost where n = $3 for update`
    type Entry = { id: string; document: { changes: Change[]; places?: number[] }; stays: boolean[] }
    const [entry] = await rows<Entry>(db, sql, [tenant, await tablesOf(db), n])
    if (entry === undefined) return undefined
    const { id, document, stays } = entry
    const changes = document.changes.filter((_, at) => stays[at])
    await keepLostCounts(db, 'n = $1', n)
    if (changes.length === 0 && id !== UNLISTED) return db.query('delete from meridian.lost where n = $1', [n])
    return db.query('update meridian.lost set document = $2, statements = $3 where n = $1', [
      n,
      JSON.stringify({ ...document, changes, places: document.places?.filter((_, at) => stays[at]) }),
      id === UNLISTED ? '' : scriptOf(changes, tables),
    ])
  }
  for (const n of await entriesWith(db, tenant)) await durably(db, () => erase(n))
  const key = heldKey(keyOfTenant((await readInstallation(db)).keyType, tenant))
  const open = `update meridian.lost set closes = array_remove(closes, $1) where closes <> '{}' and $1 = any(closes)`
  await durably(db, () => db.query(open, [key]))
}
