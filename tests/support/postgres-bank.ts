import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { connect } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { codeOf } from '@meridian/topology'
import type { Client } from 'pg'
import type { Name, PostgresRegions, Site } from './postgres-regions.ts'

/** Accounts whose sum never changes, and a partitioned ledger with a row for each transaction. */
export const BANK = {
  tables: ['accounts', 'ledger'],
  schema: `
    create table accounts (tenant bigint, id int, balance int not null, primary key (tenant, id));
    create table ledger (tenant bigint, id text, account int, primary key (tenant, id),
      foreign key (tenant, account) references accounts) partition by hash (tenant);
    create table ledger_0 partition of ledger for values with (modulus 2, remainder 0);
    create table ledger_1 partition of ledger for values with (modulus 2, remainder 1);`,
}

/** `shop/KEY` */
export const at = (tenant: number): string => `shop/${tenant}`

export interface Sessions {
  readonly sql: Site['sql']
  end(): Promise<void>
}

/** With the search path of an application. */
export async function connectDirectly(address: DatabaseAddress): Promise<Client> {
  const opened = await connect(address)
  await opened.query('set search_path = public')
  return opened
}

/** One connection at a time, which is made again after it has broken. */
export function reconnecting(open: () => Promise<Client>): Sessions {
  let client: Promise<Client> | undefined
  const end = async (): Promise<void> => {
    const ending = client
    client = undefined
    await ending?.then(
      (each) => void each.connection.stream.destroy(),
      () => {},
    )
  }
  return {
    async sql<Row>(text: string, values?: unknown[]) {
      try {
        const results = [await (await (client ??= open())).query(text, values)].flat()
        return results.at(-1)?.rows as Row[]
      } catch (error) {
        if (codeOf(error) !== '40001') await end()
        throw error
      }
    },
    end,
  }
}

/** A region in which the application runs. */
export interface Branch extends Pick<Site, 'name' | 'sql'> {
  connectApp(tenant: number): Promise<Client>
}

export interface Bank extends AsyncDisposable {
  /** Ids of transactions in the order of their acknowledgements, with the region that made them. */
  readonly acknowledged: ReadonlyMap<string, Name>
  /** Those that failed without a refusal, and may have committed. */
  readonly unknown: ReadonlySet<string>
  /** Until this database, or one of these, has acknowledged so many more transactions of each of these tenants. */
  wrote(sites: Branch | readonly Branch[], count?: number, tenants?: readonly number[]): Promise<void>
  stop(): Promise<void>
  /** Stops, and waits until these databases have the same rows. @returns the acknowledged transactions that they lack */
  missing(sites?: readonly Branch[]): Promise<string[]>
}

/** Half of the payments are one statement, which a proxy may send again. The others are a transaction of several. */
async function pay({ sql }: Sessions, tenant: number, id: string): Promise<void> {
  const move = 'update accounts set balance = balance + 3 - 2 * id where tenant = $1'
  const note = 'insert into ledger values ($1, $2, 1)'
  if (id < '8') return void (await sql(`with moved as (${move}) ${note}`, [tenant, id]))
  try {
    await sql('begin')
    await sql(move, [tenant])
    await sql(note, [tenant, id])
    await sql('commit')
  } catch (error) {
    if (codeOf(error) === '40001') await sql('rollback')
    throw error
  }
}

/** Gives each tenant two accounts in the first region. Then it keeps moving money, in whichever database admits it. */
export async function startBank(
  regions: Pick<PostgresRegions, 'until'> & { readonly sites: readonly Branch[] },
  tenants: readonly number[],
): Promise<Bank> {
  const accounts =
    'insert into accounts select unnest($1::bigint[]), id, 0 from generate_series(1, 2) id on conflict do nothing'
  await regions.until('the range takes writes', () => regions.sites[0]?.sql(accounts, [tenants]))
  const acknowledged = new Map<string, Name>()
  const unknown = new Set<string>()
  const counts = new Map<string, number>()
  const stopped = new AbortController()
  const write = async (tenant: number, site: Branch): Promise<void> => {
    const sessions = reconnecting(() => site.connectApp(tenant))
    stopped.signal.addEventListener(
      'abort',
      () => void delay(2_000, undefined, { ref: false }).then(() => sessions.end()),
    )
    while (!stopped.signal.aborted) {
      const id = randomUUID()
      try {
        await pay(sessions, tenant, id)
        acknowledged.set(id, site.name)
        counts.set(`${site.name} ${tenant}`, (counts.get(`${site.name} ${tenant}`) ?? 0) + 1)
        await delay(25)
      } catch (error) {
        if (codeOf(error) !== '40001') unknown.add(id)
        await delay(100)
      }
    }
    await sessions.end()
  }
  // Every database is tried all the time, so two owners would show.
  const writers = Promise.all(tenants.flatMap((tenant) => regions.sites.map((site) => write(tenant, site))))
  const stop = async (): Promise<void> => {
    stopped.abort()
    await writers
  }
  return {
    acknowledged,
    unknown,
    stop,
    async wrote(sites, count = 3, of = tenants) {
      const names = [sites].flat().map(({ name }) => name)
      const before = new Map(counts)
      const since = (key: string): number => (counts.get(key) ?? 0) - (before.get(key) ?? 0)
      await regions.until(`${names.join(' or ')} takes writes`, () =>
        of.every((tenant) => names.some((name) => since(`${name} ${tenant}`) >= count)),
      )
    },
    async missing(sites = regions.sites) {
      await stop()
      const read = `select (select json_agg(a order by tenant, id) from accounts a) as accounts,
                           (select json_agg(l order by tenant, id) from ledger l) as ledger`
      type Rows = {
        accounts: { tenant: number; id: number; balance: number }[]
        ledger: { tenant: number; id: string }[]
      }
      const rows = await regions.until('the databases have the same rows', async () => {
        const all = await Promise.all(sites.map(async (site) => (await site.sql<Rows>(read))[0]))
        return new Set(all.map((each) => JSON.stringify(each))).size === 1 && all[0]
      })
      for (const { tenant, id, balance } of rows.accounts) {
        const moves = rows.ledger.filter((row) => row.tenant === tenant).length
        if (balance !== (id === 1 ? moves : 0 - moves))
          throw new Error(`account ${id} of tenant ${tenant} has ${balance} after ${moves} transactions`)
      }
      const present = new Set(rows.ledger.map(({ id }) => id))
      return [...acknowledged.keys()].filter((id) => !present.has(id)).toSorted()
    },
    [Symbol.asyncDispose]: stop,
  }
}

export interface Lost {
  readonly shardId: string
  readonly id: string
  readonly document: { unlisted?: string; changes?: { table: string; new?: Record<string, string> }[] }
}

/** Waits until the quarantine is complete. @returns the transactions of all shards */
export async function lostIn({ until, command }: Pick<PostgresRegions, 'until' | 'command'>): Promise<Lost[]> {
  const listed = await until('the quarantine is complete', () => command('quarantine list --json'), ['FINDINGS'])
  const lost: Lost[] = []
  for (const { shardId } of (JSON.parse(listed) as { shards: Lost[] }).shards) {
    const page = await until('the list', () => command(`quarantine list --shard ${shardId} --limit 100000 --json`), [
      'FINDINGS',
    ])
    const { entries } = JSON.parse(page) as { entries: { transaction: Lost }[] }
    lost.push(...entries.map(({ transaction }) => ({ ...transaction, shardId })))
  }
  return lost
}

/** The ids that the bank gave these transactions, sorted. */
export const ledgerIds = (lost: readonly Lost[]): string[] =>
  lost.map(({ document }) => document.changes?.find(({ table }) => table === 'ledger')?.new?.['id'] ?? '').toSorted()
