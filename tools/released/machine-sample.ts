import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { lockHolder } from '../../packages/deploy/src/index.ts'
import { createServerData, serverFile, serverSettings } from '../../packages/postgres/src/index.ts'
import { tempDir, waitFor } from '../../packages/testkit/src/index.ts'
import { store } from './archive.ts'
import { BASE_PORT } from './sample-data.ts'
import { sqlAt, startStoredServer, WITHOUT_CACHES, withSmallSegments } from './stored-server.ts'

// Stores a stopped machine of `meridian init` with its database, which `machine.long.int.test.ts` opens. Keys and certificates are left
// out, because they are secret or expire. The file `recorded-in` has the path that the machine's files name.

export const PASSWORD = 'password-of-the-sample'
export const ORGANIZATIONS = [
  { id: 7, name: 'naïve 🍈' },
  { id: 42, name: 'Acme' },
] as const
const SCHEMA = `create role app login password '${PASSWORD}'; create role owner; grant create on schema public to owner; set role owner;
  create table organizations (id int primary key, name text not null);
  insert into organizations values ${ORGANIZATIONS.map(({ id, name }) => `(${id}, '${name}')`).join(', ')};
  grant all on organizations to app`
/** That of the first database of a lab, so no test gets it. */
const DATABASE_PORT = BASE_PORT + 2_680

/** Stores a machine of the checkout `home`, whose records have this format. Do not run it as root on a machine with systemd. */
export async function storeMachine(home: string, format: number): Promise<void> {
  await using folder = await tempDir('release-')
  const [database, state, passwordFile] = [
    join(folder.path, 'database'),
    join(folder.path, 'state'),
    join(folder.path, 'password'),
  ]
  const programs = await withSmallSegments(folder.path)
  await createServerData(programs, database, PASSWORD)
  await serverFile(
    join(database, 'data/postgresql.conf'),
    serverSettings(programs, DATABASE_PORT, { fsync: 'off', wal_recycle: 'off' }),
  )
  await writeFile(passwordFile, PASSWORD, { mode: 0o600 })
  await writeFile(join(folder.path, 'recorded-in'), folder.path)
  {
    await using server = await startStoredServer(database, passwordFile)
    const url = server.url('postgres')
    await sqlAt(url.replace('/shop?', '/postgres?'), 'create database shop', 'postgres')
    await sqlAt(url, SCHEMA, 'postgres')
    const env = { ...process.env, MERIDIAN_STATE: state, XDG_CONFIG_HOME: join(folder.path, 'config') }
    const options = `--region us-east --tenant organizations --base-port ${BASE_PORT} --address 127.0.0.1 --yes`
    try {
      await promisify(execFile)(join(home, 'meridian'), ['init', url, ...options.split(' ')], { env })
    } finally {
      await stopMachine(state)
    }
  }
  store('machine', format, [...WITHOUT_CACHES, '--exclude=*.key', '--exclude=*.crt', '-C', folder.path, '.'])
}

async function stopMachine(state: string): Promise<void> {
  const supervisor = (): Promise<number | undefined> => lockHolder(join(state, 'regions/us-east/h1'))
  const pid = await supervisor()
  if (pid !== undefined) process.kill(pid, 'SIGTERM')
  await waitFor('the machine has stopped', async () => (await supervisor()) === undefined, { timeoutMs: 120_000 })
}
