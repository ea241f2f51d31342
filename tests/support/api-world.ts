import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { tempDir } from '@meridian/testkit'
import { httpAddressOf } from '@meridian/topology'
import { startTestWorld } from './test-world.ts'

/** A cluster with TLS, for those who call its HTTP API from outside. */
export async function startApiWorld(nodes: readonly number[]) {
  await using started = new AsyncDisposableStack()
  const { path: folder } = started.use(await tempDir('api-'))
  const world = started.use(await startTestWorld(folder, { nodes, moratorium: false, tls: true }))
  /** The gRPC address of the first server of each region, as this machine reaches it. */
  const servers = world.regions.map((region) => (region.servers[0] ?? '').replace(/^.*:/, '127.0.0.1:'))
  const [server = ''] = servers
  const url = `https://${httpAddressOf(server)}`
  const certificate = join(world.dataDir, 'certs/issued/local')
  /** Runs a program in the folder of this cluster. No proxy of the environment applies. @returns its standard output */
  const run = async (file: string, args: readonly string[], more: object = {}): Promise<string> => {
    const env = { PATH: process.env['PATH'], HOME: folder, API: url, C: certificate, ...more }
    try {
      return (await promisify(execFile)(file, args, { cwd: folder, env, maxBuffer: Infinity })).stdout
    } catch (error) {
      const { stdout, stderr } = error as { readonly stdout?: string; readonly stderr?: string }
      throw new Error(`${file} failed:\n${stdout}\n${stderr}`, { cause: error })
    }
  }
  const tls = [
    '--cacert',
    `${certificate}/ca.crt`,
    '--cert',
    `${certificate}/tls.crt`,
    '--key',
    `${certificate}/tls.key`,
  ]
  const curl = async (path: string, ...args: readonly string[]) =>
    JSON.parse(await run('curl', [...tls, url + path, ...args]))
  const owned = started.move()
  return {
    world,
    folder,
    server,
    servers,
    url,
    certificate,
    tls,
    run,
    curl,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

export type ApiWorld = Awaited<ReturnType<typeof startApiWorld>>
