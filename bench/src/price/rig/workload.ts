// The schema and the pgbench scripts of `meridian bench price`. They extend the sample shop of `meridian up --postgres`, which
// has the tables `accounts` and `payments`.
import { mkdtempDisposable, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { pgbench } from '../../postgres/pgbench.ts'
import type { PgbenchTarget } from '../../postgres/pgbench.ts'
import { until } from '../trial.ts'
import type { Trial } from '../trial.ts'

/**
 * Tenants 1 to 40 take the load, and stay in the first region. Three others have special uses: a row of `marker` shows how far
 * replication has got, `moving` moves back and forth, and `distant` belongs to the second region.
 */
export const TENANTS = { marker: 41, moving: 42, distant: 57 } as const

/** Adds what ordinary schemas have: the global table `users`, a UUID key without a default, and unique columns. */
export const ORDINARY_SCHEMA = `
  create table users (id integer primary key, logins bigint not null default 0);
  alter table accounts add email text unique;
  create table orders (
    id uuid primary key,
    tenant_id bigint not null,
    account integer not null,
    reference text not null unique,
    amount bigint not null,
    placed_at timestamptz not null default now(),
    unique (tenant_id, id),
    foreign key (tenant_id, account) references accounts
  );
  grant all on users, orders to app`

export const ORDINARY_ROWS = `insert into users select generate_series(1, 50);
  update accounts set email = tenant_id || '-' || id || '@example.com'`

const RANDOM_ROW = '\\set tenant random(1, 40)\n\\set id random(1, 10)\n'
const UPDATE = 'update accounts set balance = balance + 1 where tenant_id = :tenant and id = :id;\n'

/** pgbench cannot make UUIDs, so the statement does. The columns have no default, as when an application makes them. */
const INSERT_ORDER = `insert into orders (id, tenant_id, account, reference, amount)
  values (gen_random_uuid(), :tenant, :id, gen_random_uuid()::text, 1);\n`

/**
 * Scripts of pgbench. `claim` adds a value that must be unique among all tenants, which Meridian reserves with an extra row, a
 * claim. `write` adds no such value.
 */
export const SCRIPTS: Readonly<Record<'read' | 'write' | 'claim' | 'distant', string>> = {
  read: `${RANDOM_ROW}select balance from accounts where tenant_id = :tenant and id = :id;\n`,
  write: `${RANDOM_ROW}begin;\n${UPDATE}insert into payments (tenant_id, account, amount) values (:tenant, :id, 1);\ncommit;\n`,
  claim: `${RANDOM_ROW}begin;\n${UPDATE}${INSERT_ORDER}commit;\n`,
  distant: `\\set tenant ${TENANTS.distant}\n\\set id 1\n${UPDATE}`,
}

/** Meridian or plain PostgreSQL, as far as the two are measured alike. */
export interface Stack {
  /** The ids of the processes from which all others descend. The CPU time of these process trees is measured. */
  readonly roots: readonly number[]
  /** How the application logs in. */
  readonly app: PgbenchTarget
  /** A superuser's session in the database that takes the writes. */
  readonly publisher: Database
  /** A superuser's session in the database that follows it. */
  readonly subscriber: Database
}

export interface Transaction {
  /** When it ended. */
  readonly atMs: number
  readonly tookMs: number
}

/** Runs a script of pgbench with the extended protocol. @throws Error if a transaction fails */
export async function runScript(
  { folder, signal }: Trial,
  target: PgbenchTarget,
  script: string,
  args: readonly string[],
): Promise<Transaction[]> {
  await using logs = await mkdtempDisposable(join(folder, 'pgbench-'))
  const fixed = ['--no-vacuum', '--protocol=extended', '--file=-', '--log', `--log-prefix=${join(logs.path, 'log')}`]
  const output = await pgbench(target, [...fixed, ...args], signal, script)
  if (!output.includes('failed transactions: 0 ')) throw new Error(`some transactions of pgbench failed:\n${output}`)
  const [file = ''] = await readdir(logs.path)
  return (await readFile(join(logs.path, file), 'utf8'))
    .split('\n')
    .filter(Boolean)
    .map((line) => {
      // A line of pgbench's log is: client, transaction, latency in µs, script, and the end as seconds and µs since 1970.
      const [, , tookUs, , seconds, us] = line.split(' ')
      return { atMs: 1000 * Number(seconds) + Number(us) / 1000, tookMs: Number(tookUs) / 1000 }
    })
}

/** Commits a marker, runs `meanwhile`, and returns how long the subscriber then needs to apply the marker, ms. */
export async function catchUpMs(
  trial: Trial,
  { publisher, subscriber }: Stack,
  meanwhile?: () => Promise<unknown>,
): Promise<number> {
  const row = `tenant_id = ${TENANTS.marker} and id = 1`
  const marker = await value(publisher, `update accounts set balance = balance + 1 where ${row} returning balance`)
  if (marker === undefined) throw new Error('assertion: the account of the marker is missing')
  await meanwhile?.()
  const begunMs = performance.now()
  const hasArrived = async (): Promise<boolean> =>
    (await value(subscriber, `select balance from accounts where ${row}`)) === marker
  await until(trial, 'the standby to catch up', hasArrived, 10)
  return performance.now() - begunMs
}
