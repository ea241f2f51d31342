import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import { freePort, serverProcess, tempDir, waitFor } from '@meridian/testkit'
import { cached } from '../obtain.ts'
import { urlOf } from '../regions.ts'
import type { Site, Tour } from './tour.ts'

const execute = promisify(execFile)
const OUTPUT_BYTES_MAX = 1 << 26

/** A site whose web server runs. */
export interface Instance extends Site {
  readonly logs: () => string
}

/** `source` is the URL of its database for Meridian's commands. */
type PlainInstance = Instance & { readonly source: string }

/** Starts one plain PostgreSQL with the application's tables, and an instance for it. */
export async function startPlain(stack: AsyncDisposableStack, tour: Tour): Promise<PlainInstance> {
  const server = stack.use(await startPostgres())
  const { path: folder } = stack.use(await tempDir('meridian-tour-'))
  const create = async (name: string): Promise<URL> => {
    await server.createDatabase(name)
    return new URL(urlOf('meridian', server.port, name))
  }
  const client = (program: string, ...args: string[]): Promise<unknown> =>
    execute(join(server.programs.bin, program), args, { env: { PGPASSWORD: TEST_PASSWORD } })
  const dumps = await cached(`${tour.name}-${tour.version}-postgres-${server.programs.major}`, async (to) => {
    const url = await create('migrated')
    await tour.migrate((await configure(tour, url, folder)).site)
    await client('pg_dump', '--no-owner', '--no-acl', '--exclude-schema=meridian', '-f', join(to, 'dump.sql'), url.href)
  })
  const url = await create('plain')
  await client('psql', '-Xq1', '-v', 'ON_ERROR_STOP=1', '-f', join(dumps, 'dump.sql'), url.href)
  return { ...(await startInstance(stack, tour, url, folder)), source: server.database('plain').url() }
}

export async function startInstance(
  stack: AsyncDisposableStack,
  tour: Tour,
  url: URL,
  folder: string,
): Promise<Instance> {
  const { site, env } = await configure(tour, url, folder)
  const [program = '', ...args] = tour.serve(site)
  const server = serverProcess(tour.name, program, args, folder, env)
  stack.defer(() => server.stop())
  server.spawn()
  const isReady = async (): Promise<boolean> =>
    (await fetch(`http://127.0.0.1:${site.port}${tour.readyPath}`, { redirect: 'manual' })).status < 500
  await waitFor(`${tour.name} answers`, isReady, {
    timeoutMs: 600_000,
    everyMs: 500,
    giveUp: server.exitReason,
    diagnose: server.logs,
  })
  return { ...site, logs: server.logs }
}

async function configure(tour: Tour, url: URL, folder: string): Promise<{ site: Site; env: Record<string, string> }> {
  const place = { url, folder, port: await freePort() }
  const env = { ...(await tour.obtain()), ...(await tour.configure(place)) }
  const options = { cwd: folder, env: { ...process.env, ...env }, maxBuffer: OUTPUT_BYTES_MAX }
  const run = async (...[program = '', ...args]: readonly string[]): Promise<string> =>
    (await execute(program, args, options)).stdout
  return { site: { ...place, run }, env }
}
