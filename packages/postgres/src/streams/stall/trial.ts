import pg from 'pg'
import type { DatabaseError, QueryConfig } from 'pg'
import type { Database } from '../../db/connection.ts'
import { homeTenant, NO_TENANT } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { isSame } from '../../setup/catalog.ts'
import type { Relation } from '../../setup/catalog.ts'
import { readInstallation } from '../../stored/installation.ts'
import type { Pending } from './pending.ts'
import { statementsOf } from './statements.ts'
import type { Change } from './statements.ts'

// PostgreSQL says only in its log why a subscription fails. So a standby's agent runs a trial: it repeats the apply
// worker's changes in a transaction that it rolls back, and bisects them to find the rows that fail. Their tenants can
// then be set aside. This means that the guard, Meridian's replica trigger on each table, skips their rows, and the
// other tenants go on.

/** Connections to the subscriber (`db`) and to the publisher (`owner`). */
export type Sides = Readonly<Record<'db' | 'owner', Database>>

/** A replicated change that fails in this database. */
export interface BadRow {
  readonly tenant: string
  readonly change: Change
  readonly error: DatabaseError
  /** False if the change fails before the guard could skip it, as with a missing partition. */
  readonly isSkippable: boolean
}

/** The most tenants that are set aside for the rows of one table. With more, the table itself is the likely cause. */
export const ASIDE_MAX = 20
/** Classes of SQLSTATE that say nothing about the row: connection, deadlock, resources, locks, cancellation. */
const TRANSIENT = /^(08|25|40|53|55P03|57)/
/** Makes the guard skip every row, by posing as a subscription from which no tenant is replicated. */
const SKIP_ALL = { text: `set local meridian.stream = 'none'; set local meridian.accepted = ''` }

export const valueOf = ({ row, key }: Pending, column: string): string | null | undefined =>
  row.get(column) ?? key.get(column)

/**
 * Runs `work` with the triggers that an apply worker fires, and rolls it back.
 *
 * @param stream the guard admits only the tenants of this subscription. If undefined, it admits all
 */
export async function inTrial<T>(db: Database, stream: string | undefined, work: () => Promise<T>): Promise<T> {
  await db.query(`begin; set local session_replication_role = replica; set local meridian.stream = ${quoteText(stream ?? '-')};
    set local idle_in_transaction_session_timeout = '5min'`)
  try {
    return await work()
  } finally {
    await db.query('rollback')
  }
}

/**
 * Applies the changes that belong to these tables. Call it inside {@link inTrial}.
 *
 * @returns the first bad row of each tenant, up to one more than {@link ASIDE_MAX}
 */
export async function badRowsOf(
  db: Database,
  tables: readonly Relation[],
  batches: AsyncIterable<Pending[]> | Iterable<Pending[]>,
): Promise<BadRow[]> {
  // `fencedBy` is a table's tenant column. Rows without a tenant count as rows of the lowest tenant, `home`.
  const home = homeTenant((await readInstallation(db)).keyType)
  const tenantOf = (change: Change): string => valueOf(change, change.table.fencedBy ?? NO_TENANT) ?? home
  const found = new Map<string, BadRow>()
  const search = async (all: readonly Change[]): Promise<void> => {
    const changes = all.filter((each) => !found.has(tenantOf(each)))
    const [change] = changes
    if (change === undefined || found.size > ASIDE_MAX) return
    const statements = statementsOf(changes)
    const error = await errorOf(db, statements)
    if (error === undefined) return
    if (changes.length > 1) {
      await search(changes.splice(0, changes.length / 2))
      return search(changes)
    }
    // Repeat the change while the guard skips everything. `attempt` is the savepoint of `errorOf`; the rollback undoes
    // SKIP_ALL.
    const isSkippable = (await errorOf(db, [SKIP_ALL, ...statements, { text: 'rollback to attempt' }])) === undefined
    found.set(tenantOf(change), { tenant: tenantOf(change), change, error, isSkippable })
  }
  for await (const batch of batches) {
    await search(
      batch.flatMap((change) =>
        tables.filter((each) => isSame(each, change.table)).map((table) => ({ ...change, table })),
      ),
    )
    if (found.size > ASIDE_MAX) break
  }
  return [...found.values()]
}

/** Runs the statements under a savepoint. If one is refused, undoes them all and returns the error. Needs a transaction. */
export async function errorOf(db: Database, statements: readonly QueryConfig[]): Promise<DatabaseError | undefined> {
  await db.query('savepoint attempt')
  try {
    for (const statement of statements) await db.query(statement)
    await db.query('release attempt')
    return undefined
  } catch (error) {
    if (!(error instanceof pg.DatabaseError) || TRANSIENT.test(error.code ?? '')) throw error
    await db.query('rollback to attempt; release attempt')
    return error
  }
}
