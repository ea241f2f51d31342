// The part `update` of `meridian bench price`: what a claimed column costs an UPDATE that does not change it. A column is
// claimed if triggers record the hash of each value in `meridian.claim`, to keep it unique in all regions. Both measured
// databases have the fence, the triggers that refuse writes to tenants that a database does not own.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { median, numbered } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import { createServer, postgresPackageOf, sparePort, startServer } from '../rig/plain-server.ts'
import type { PlainServer } from '../rig/plain-server.ts'
import { openSession } from '../rig/sessions.ts'
import type { Trial } from '../trial.ts'

const ROWS = 10_000
const TABLES = { keyspace: 'crm', column: 'tenant_id', tables: ['contacts'], global: ['users'] }
const SCHEMA = `create table users (id bigint primary key);
  create table contacts (tenant_id bigint, id bigint, email text unique, visits integer not null default 0, primary key (tenant_id, id))`

/** One server has the same table in two databases, with and without claims. They take turns. */
export async function measureUpdate(trial: Trial): Promise<Measured> {
  await using server = await createServer(join(trial.folder, 'update'), sparePort(trial, 0), { autovacuum: 'off' })
  await using _running = await startServer(trial, server)
  for (const database of ['fenced', 'claimed'] as const) await createDatabase(trial, server, database)
  using fenced = await openSession({ ...server.superuser, database: 'fenced' })
  using claimed = await openSession({ ...server.superuser, database: 'claimed' })
  for (const db of [fenced, claimed])
    await db.query(`insert into contacts select 7, n, n || '@example.com' from generate_series(1, ${ROWS}) n`)
  const claims = Number(await value(claimed, `select count(*) from meridian.claim where index_name <> ''`))
  if (claims !== ROWS) throw new Error(`${ROWS} rows have made ${claims} claims`)
  const [fencedMs, claimedMs]: [number[], number[]] = [[], []]
  for (let turn = 0; turn < trial.updates; turn++) {
    fencedMs.push(await updateCpuMs(fenced))
    claimedMs.push(await updateCpuMs(claimed))
  }
  return {
    figures: { fencedMs: median(fencedMs), claimedMs: median(claimedMs) },
    breakdowns: {
      'with the fence alone: CPU of each update, ms': numbered(fencedMs),
      'with claims: CPU of each update, ms': numbered(claimedMs),
    },
  }
}

async function createDatabase(trial: Trial, { superuser }: PlainServer, database: 'fenced' | 'claimed'): Promise<void> {
  const { CLAIMS_ON, install, tablesFile } = await postgresPackageOf(trial)
  using admin = await openSession(superuser)
  await admin.query(`create database ${database}`)
  using db = await openSession({ ...superuser, database })
  await db.query(`${SCHEMA}; set search_path = pg_catalog`)
  const claims = database === 'claimed' ? CLAIMS_ON : undefined
  await install(db, tablesFile.parse(TABLES), { keyType: 'bigint', adopt: true, claims })
  if (claims === undefined) return
  // No agent runs here, so do what one would at its start: create the triggers, store the key of the hashes (the row with an
  // empty index name), and record that all existing values have claims (`is_filled`).
  const file = pathToFileURL(join(trial.home, 'packages/postgres/src/setup/install/claims.ts'))
  const { refreshClaimed } = (await import(file.href)) as { refreshClaimed: (db: Database) => Promise<void> }
  await refreshClaimed(db)
  await db.query(
    `insert into meridian.claim values ('', gen_random_uuid()); update meridian.claimed_index set is_filled = true`,
  )
}

/** The backend's CPU time for an update of all rows, including its commit. */
async function updateCpuMs(db: Database): Promise<number> {
  const pid = await value<number>(db, 'select pg_backend_pid()')
  // The first field of `schedstat` is the time on a CPU, in nanoseconds.
  const usedMs = (): number => Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6
  await db.query('vacuum contacts')
  const beforeMs = usedMs()
  await db.query('update contacts set visits = visits + 1')
  return usedMs() - beforeMs
}
