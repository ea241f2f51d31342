import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { startApiWorld } from './api-world.ts'
import { openConsole, startBrowser } from './browser.ts'
import { httpApi } from './http-api.ts'
import { meridianProcess } from './meridian-process.ts'

/** A cluster with TLS, and Chromium. `stack` stops them. */
export async function startConsoleWorld(stack: AsyncDisposableStack, nodes: readonly number[]) {
  const { world, certificate, url } = stack.use(await startApiWorld(nodes))
  const browser = stack.use(await startBrowser())
  const read = (name: string): Promise<string> => readFile(join(certificate, name), 'utf8')
  const [ca, cert, key] = await Promise.all([read('ca.crt'), read('tls.crt'), read('tls.key')])
  const address = `127.0.0.1:${world.regions[0]?.servers[0]?.split(':')[1]}`
  /** A call of the administrator. @throws Error if it fails */
  const send = async (line: string, body?: object, headers: Readonly<Record<string, string>> = {}) => {
    const answer = await httpApi(address, { ca, cert, key }).call(line, { body, headers })
    if (answer.status >= 400) throw new Error(`${line}: ${answer.status} ${answer.body.detail}`)
    return answer.body
  }
  const openAs = (...args: readonly string[]) => openConsole(stack, browser, '--data', world.dataDir, ...args)
  return {
    world,
    certificate,
    browser,
    url,
    send,
    /** Has no certificate. */
    stranger: httpApi(address, { ca }),
    openAs,
    openAsViewer: async () => {
      const certs = join(world.dataDir, 'certs')
      const issued = await meridianProcess(world.dataDir, 'certs', 'issue', '--client', 'vera', '--dir', certs)
      if (issued.code !== 0) throw new Error(issued.err)
      await send('POST /v1/access:grant', { subject: 'client:vera', roles: ['viewer'] })
      return openAs('--tls', join(certs, 'issued/clients/vera'))
    },
    ownerOf: async (keyspace: string, of: string) =>
      (await send(`GET /v1/keyspaces/${keyspace}/ranges:lookup?key=${of}`)).range?.owner,
    /** Open ranges with one replica in each region, which standbys take over whatever they lack. @param ranges the owner and the standbys, by the first key */
    createKeyspace: async (keyspace: string, ranges: Readonly<Record<string, readonly string[]>>): Promise<void> => {
      const assignments = Object.entries(ranges).map(([start, [owner, ...standbys]]) => ({ start, owner, standbys }))
      const [{ owner, standbys } = {}, ...others] = assignments
      const [path, starts] = [`POST /v1/keyspaces/${keyspace}/ranges`, Object.keys(ranges)]
      await send('POST /v1/keyspaces', { keyspace, owner, standbys })
      await send(`${path}:setPolicy`, { failover: 'auto', maxLagMs: 0 })
      if (others.length > 0) {
        await send(`${path}:split`, { at: starts.slice(1) })
        await send(`${path}:assign`, { assignments: others })
      }
      await send(`${path}:setReplication`, { starts, replicas: 1 })
      for (const owned of Map.groupBy(assignments, (each) => each.owner).values())
        await send(`${path}:open`, { openings: owned.map(({ start }) => ({ start })) })
    },
  }
}
