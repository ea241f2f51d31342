// The part `fence` of `meridian bench price`. The fence is Meridian's triggers, which refuse writes to tenants that the
// database does not own. Callgrind counts the instructions of one backend for a TPC-B transaction, with and without the fence.
// Unlike CPU time, that count does not depend on the load of the machine.
import { mkdtempDisposable, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { serverFolder, value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import type { Measured } from '../price-lines.ts'
import { createServer, postgresPackageOf, sparePort, startServer } from '../rig/plain-server.ts'
import type { PlainServer } from '../rig/plain-server.ts'
import { openSession } from '../rig/sessions.ts'
import type { Trial } from '../trial.ts'

const [WARM_UP, COUNTED] = [15, 40]
/** The fence accepts writes only during a lease. No agent runs here to renew it, so it must outlast the measurement. */
const LEASE_MS = 3_600_000
/** Callgrind resets its counter when the backend calls the first of these functions, and writes it out at the second. */
const [START, STOP] = ['pg_postmaster_start_time', 'pg_conf_load_time']
const TABLES = { keyspace: 'bank', column: 'bid', tables: ['accounts', 'tellers', 'branches', 'history'] }
const SCHEMA = `
  create table branches (bid int primary key, balance int, filler char(88)) with (fillfactor = 50);
  create table tellers (id int primary key, bid int not null, balance int, filler char(84)) with (fillfactor = 50);
  create table accounts (id int primary key, bid int not null, balance int, filler char(84)) with (fillfactor = 80);
  create table history (tid int, bid int not null, aid int, delta int, mtime timestamp, filler char(22));
  insert into branches select n, 0, '' from generate_series(1, 10) n;
  insert into tellers select n, (n - 1) / 10 + 1, 0, '' from generate_series(1, 100) n;
  insert into accounts select n, (n - 1) / 1000 + 1, 0, '' from generate_series(1, 10000) n;
  analyze`

export async function measureFence(trial: Trial): Promise<Measured> {
  const settings = { autovacuum: 'off', fsync: 'off' }
  await using server = await createServer(join(trial.folder, 'fence'), sparePort(trial, 0), settings)
  await createDatabases(trial, server)
  // The account of the server may be unable to reach the folder of the trial by its path.
  await using profiles = await mkdtempDisposable(join(tmpdir(), 'meridian-callgrind-'))
  await serverFolder(profiles.path)
  trial.progress('running PostgreSQL under Callgrind')
  const marks = [`--zero-before=${START}`, `--dump-before=${STOP}`, `--callgrind-out-file=${profiles.path}/%p`]
  await using _running = await startServer(trial, server, [
    'valgrind',
    '--tool=callgrind',
    '--trace-children=yes',
    ...marks,
  ])
  const instructionsIn = async (database: string): Promise<number> => {
    using db = await openSession({ ...server.superuser, database })
    for (let turn = 0; turn < WARM_UP + COUNTED; turn++) {
      if (turn === WARM_UP) await db.query(`select ${START}()`)
      await tpcB(db, turn)
    }
    await db.query(`select ${STOP}()`)
    const profile = await readFile(
      join(profiles.path, `${await value<number>(db, 'select pg_backend_pid()')}.1`),
      'utf8',
    )
    return Number(/^summary: (\d+)/m.exec(profile)?.[1]) / COUNTED
  }
  const [plain, fenced] = [await instructionsIn('plain'), await instructionsIn('fenced')]
  return { figures: { plain, fenced, added: fenced - plain }, breakdowns: {} }
}

/** Creates the same tables in two databases. The code of the measured release installs its fence in one of them. */
async function createDatabases(trial: Trial, server: PlainServer): Promise<void> {
  const release = await postgresPackageOf(trial)
  await using _running = await startServer(trial, server)
  using admin = await openSession(server.superuser)
  for (const database of ['plain', 'fenced']) {
    await admin.query(`create database ${database}`)
    using db = await openSession({ ...server.superuser, database })
    await db.query(`${SCHEMA}; set search_path = pg_catalog`)
    if (database === 'plain') continue
    await release.install(db, release.tablesFile.parse(TABLES), { keyType: 'bigint', adopt: false })
    // Do what an agent would: make this database the owner of all tenants, and give it a lease.
    await release.openShards(db, [{ id: parseShardId('1.0'), range: EVERY_KEY, token: token(1, 1) }], () => LEASE_MS)
    await release.renewLeases(db, () => LEASE_MS, 0)
  }
}

/** Each branch is a tenant. As in most transactions of pgbench, the account, the teller and the branch are of three tenants. */
async function tpcB(db: Database, turn: number): Promise<void> {
  const account = (turn % 10) * 1000 + ((turn * 37) % 1000) + 1
  const teller = ((turn + 1) % 10) * 10 + (turn % 7) + 1
  const branch = ((turn + 2) % 10) + 1
  const statements: [string, ...number[]][] = [
    ['begin'],
    ['update accounts set balance = balance + $1 where id = $2', 5, account],
    ['select balance from accounts where id = $1', account],
    ['update tellers set balance = balance + $1 where id = $2', 5, teller],
    ['update branches set balance = balance + $1 where bid = $2', 5, branch],
    ['insert into history values ($1, $2, $3, $4, now())', teller, branch, account, 5],
    ['end'],
  ]
  for (const [at, [text, ...values]] of statements.entries()) await db.query({ name: `s${at}`, text, values })
}
