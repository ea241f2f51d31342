import { rows, value } from '@meridian/postgres'
import type { Database, KeyType } from '@meridian/postgres'
import { MeridianError } from '@meridian/topology'

/** The table of the transfers. An account is a row with an amount, a transfer a row without one. */
const NAME = 'meridian_drill'
export const TABLE = `public.${NAME}`
export const ACCOUNTS = 20
const OPENING_AMOUNT = 1000
export const TOTAL = ACCOUNTS * OPENING_AMOUNT

/** The rows of one workload in one tenant. */
export interface Ledger {
  readonly tenant: string
  readonly run: string
}

export const hasTable = async (db: Database): Promise<boolean> =>
  (await value(db, 'select to_regclass($1)', [TABLE])) !== undefined

const TABLE_ADVICE =
  `In every region, with the type of your tenants, run: SET meridian.ddl = 'on'; CREATE TABLE ${TABLE} ` +
  `(tenant bigint, run text, name text, amount bigint, PRIMARY KEY (tenant, run, name)). Then add { name: ${NAME}, ` +
  'column: tenant } to your tables file, and run: meridian postgres install'

/** @throws MeridianError CONFIG_INVALID if the table is there without the fence */
export async function describeDatabase(db: Database): Promise<{ keyType: KeyType; hasLedger: boolean }> {
  const [found] = await rows<{ keyType: KeyType; isFenced: boolean }>(
    db,
    `select proargtypes[0]::regtype::text as "keyType",
       exists (select from meridian.listed_table where relation = to_regclass($1) and tenant_column = 'tenant') as "isFenced"
     from pg_proc where oid = 'meridian.admit'::regproc`,
    [TABLE],
  )
  if (found !== undefined && (found.isFenced || !(await hasTable(db))))
    return { keyType: found.keyType, hasLedger: found.isFenced }
  throw new MeridianError('CONFIG_INVALID', `the table ${NAME} is not installed. ${TABLE_ADVICE}`)
}

/** Fails as a write of the tenant would, and writes nothing. */
export async function askFence(db: Database, tenant: string): Promise<void> {
  await db.query({ name: 'probe', text: 'select meridian.look_up($1)', values: [tenant] })
}

/** Idempotent. */
export async function openAccounts(db: Database, { tenant, run }: Ledger): Promise<void> {
  await db.query(
    `insert into ${TABLE} (tenant, run, name, amount)
     values ${Array.from({ length: ACCOUNTS }, (_, at) => `($1, $2, 'account ${at}', ${OPENING_AMOUNT})`).join(', ')}
     on conflict do nothing`,
    [tenant, run],
  )
}

/** One transaction that changes three rows. It is one statement, so it takes one round trip. */
export async function transfer(
  db: Database,
  { tenant, run }: Ledger,
  id: string,
  from: number,
  to: number,
): Promise<void> {
  await db.query({
    name: 'transfer',
    text: `with moved as (
             update ${TABLE} set amount = amount + case name when $4 then -1 else 1 end
             where tenant = $1 and run = $2 and name in ($4, $5))
           insert into ${TABLE} (tenant, run, name) values ($1, $2, $3)`,
    values: [tenant, run, id, `account ${from}`, `account ${to}`],
  })
}

/** The ids of the transfers and the sum of the accounts, in one snapshot. */
export async function readLedger(db: Database, { tenant, run }: Ledger): Promise<{ ids: string[]; sum: number }> {
  const [found] = await rows<{ ids: string[] | null; sum: string | null }>(
    db,
    `select array_agg(name) filter (where amount is null) as ids, sum(amount) from ${TABLE} where tenant = $1 and run = $2`,
    [tenant, run],
  )
  return { ids: found?.ids ?? [], sum: Number(found?.sum ?? 0) }
}

export async function deleteLedger(db: Database, { tenant, run }: Ledger): Promise<void> {
  await db.query(`delete from ${TABLE} where tenant = $1 and run = $2`, [tenant, run])
}

interface LostDocument {
  readonly changes?: readonly {
    readonly operation?: string
    readonly table: string
    readonly new?: { readonly run?: string; readonly name?: string; readonly amount?: unknown }
  }[]
}

export interface LostRow {
  readonly table: string
  readonly name: string
}

/**
 * The rows that this workload has inserted, in entries of the quarantine. A row appears twice if two different transactions
 * have it. Several standbys may list the same transaction, or save the same row that their owner lacks.
 *
 * @param entries with the document that an agent has written
 */
export function lostRowsIn(entries: readonly { id: string; document: string }[], run: string): LostRow[] {
  const found = entries.flatMap(({ id, document }) =>
    ((JSON.parse(document) as LostDocument).changes ?? []).flatMap(({ operation, table, new: row }) =>
      row?.run === run && row.name !== undefined && (row.amount ?? null) === null && operation !== 'update'
        ? [{ table, name: row.name, id, isSaved: operation === 'keep' }]
        : [],
    ),
  )
  return [...Map.groupBy(found, ({ table, name }) => `${table} ${name}`).values()].flatMap((same) => {
    const transactions = new Set(same.flatMap(({ id, isSaved }) => (isSaved ? [] : [id])))
    return same.slice(0, Math.max(1, transactions.size)).map(({ table, name }) => ({ table, name }))
  })
}

export const transfersIn = (lost: readonly LostRow[]): string[] =>
  lost.flatMap(({ table, name }) => (table === NAME ? [name] : []))
