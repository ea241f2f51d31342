import type { SqlLane } from '@meridian/history'
import { value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { TABLE as ACCOUNTS } from '../ledger.ts'
import { isRefusal } from '../sql-sessions.ts'
import { ENTRIES, USERS, VALUES } from './tables.ts'

// The SQL of each operation, as an application would send it. None of it knows which region owns what.

/** One operation while it runs. */
export interface Attempt {
  readonly db: Database
  readonly run: string
  readonly id: string
  /** Empty for global rows. */
  readonly tenant: string
  /** The unique value, the name of the counter or register, or the id of the write that a next request or a search looks for. */
  readonly subject: string
  /** Counts the operations of its lane from 1. */
  readonly number: number
  /** The number that it has read, or tries to write. */
  value?: number
  /** A transaction block has begun, and its `COMMIT` is not sent. So a failure now has no effect. */
  isBeforeCommit?: boolean
}

/** The name of each counter's row. The row of a register is named after its writer's region. */
export const COUNTER = 'counter'

/** The key of a counter's advisory lock, from the run and the tenant. */
export const lockKeySql = (run: string, tenant: string): string => `hashtext(${run} || '/' || ${tenant})`

async function inBlock(attempt: Attempt, work: () => Promise<unknown>): Promise<void> {
  const { db } = attempt
  attempt.isBeforeCommit = true
  try {
    await db.query('begin')
    await work()
  } catch (error) {
    // A failed rollback ends the session. The first error is the one to report.
    if (isRefusal(error)) await db.query('rollback').catch(() => {})
    throw error
  }
  attempt.isBeforeCommit = false
  await db.query('commit')
}

const insertEntry = ({ db, tenant, run, id, value: n }: Attempt, member?: string): Promise<unknown> =>
  db.query(`insert into ${ENTRIES} (tenant, run, name, n, member) values ($1, $2, $3, $4, $5)`, [
    tenant,
    run,
    id,
    n,
    member,
  ])

const insertUser = ({ db, run, id, value: n }: Attempt): Promise<unknown> =>
  db.query(`insert into ${USERS} (run, name, n) values ($1, $2, $3)`, [run, id, n])

/** No row counts as -1, which no write stores. */
async function readNumber(attempt: Attempt, sql: string, values: unknown[]): Promise<number> {
  attempt.value = Number((await value<string>(attempt.db, sql, values)) ?? -1)
  return attempt.value
}

/** Reads and then writes, so only the lock keeps two sessions from writing the same number. */
function increment(attempt: Attempt): Promise<void> {
  const { db, run, tenant } = attempt
  const [table, row, values] =
    tenant === ''
      ? [USERS, 'run = $1 and name = $2', [run, COUNTER]]
      : [ENTRIES, 'run = $1 and name = $2 and tenant = $3', [run, COUNTER, tenant]]
  return inBlock(attempt, async () => {
    await db.query(`select pg_advisory_xact_lock(${lockKeySql('$1', '$2')})`, [run, tenant])
    attempt.value = (await readNumber(attempt, `select n from ${table} where ${row}`, values)) + 1
    await (tenant === '' ? insertUser(attempt) : insertEntry(attempt))
    // A commit whose session has ended may come late. It must not set the counter back.
    await db.query(`update ${table} set n = greatest(n, $${values.length + 1}) where ${row}`, [
      ...values,
      attempt.value,
    ])
  })
}

export const STATEMENTS: Readonly<Record<SqlLane['operation'], (attempt: Attempt) => Promise<unknown>>> = {
  insert: insertEntry,
  'routed-insert': insertEntry,
  restricted: insertEntry,
  global: insertUser,
  counter: increment,
  unique: ({ db, tenant, run, id, subject }) =>
    db.query(`insert into ${VALUES} (tenant, run, name, value) values ($1, $2, $3, $4)`, [tenant, run, id, subject]),
  // Every other transaction writes its tenant first. The rest begin with the global row, so the proxy must replay them.
  mixed: (attempt) =>
    inBlock(attempt, async () => {
      const { db, tenant, run, id, number } = attempt
      const isTenantFirst = number % 2 === 0
      if (isTenantFirst) await insertEntry(attempt)
      await insertUser(attempt)
      await (isTenantFirst
        ? db.query(`update ${ENTRIES} set member = name where tenant = $1 and run = $2 and name = $3`, [
            tenant,
            run,
            id,
          ])
        : insertEntry(attempt, id))
    }),
  register: (attempt) => {
    const { db, tenant, run, id, subject, number } = attempt
    attempt.value = number
    return db.query(
      `with entry as (insert into ${ENTRIES} (tenant, run, name, n) values ($1, $2, $3, $4))
       update ${ENTRIES} set n = greatest(n, $4) where tenant = $1 and run = $2 and name = $5`,
      [tenant, run, id, number, subject],
    )
  },
  'register-read': (attempt) => {
    const { tenant, run, subject } = attempt
    const sql = `select n from ${ENTRIES} where tenant = $1 and run = $2 and name = $3`
    return readNumber(attempt, sql, [tenant, run, subject])
  },
  'next-request': (attempt) => {
    const { tenant, run, subject } = attempt
    return tenant === ''
      ? readNumber(attempt, `select count(*) from ${USERS} where run = $1 and name = $2`, [run, subject])
      : readNumber(
          attempt,
          `select count(*) from ${ENTRIES} e join ${USERS} u on u.run = e.run and u.name = e.member
           where e.run = $1 and e.name = $2 and e.tenant = $3`,
          [run, subject, tenant],
        )
  },
  // It names no tenant, so its answer depends on every owner.
  search: (attempt) =>
    readNumber(attempt, `select count(*) from ${ENTRIES} where run = $1 and name = $2`, [attempt.run, attempt.subject]),
  sum: (attempt) => readNumber(attempt, `select sum(amount) from ${ACCOUNTS} where run = $1`, [attempt.run]),
}

/** Creates counters and registers with the number 0. Idempotent. @param tenant empty for global rows */
export async function createCells(db: Database, run: string, tenant: string, names: readonly string[]): Promise<void> {
  for (const name of names) {
    await (tenant === ''
      ? db.query(`insert into ${USERS} (run, name, n) values ($1, $2, 0) on conflict do nothing`, [run, name])
      : db.query(`insert into ${ENTRIES} (tenant, run, name, n) values ($1, $2, $3, 0) on conflict do nothing`, [
          tenant,
          run,
          name,
        ]))
  }
}
