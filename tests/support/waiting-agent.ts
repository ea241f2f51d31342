import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { open, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { hostPort, splitHostPort } from '@meridian/deploy'
import { freePort } from '@meridian/testkit'
import { parseDocument } from 'yaml'
import type { ClusterSite, PostgresCluster } from './postgres-cluster.ts'
import { MAIN } from './program.ts'
import { secureGet } from './secure-get.ts'

export interface SecondAgent extends AsyncDisposable {
  /** `host:port` that it registers with. */
  readonly address: string
  /** Asks the listener for health and metrics. */
  get(path: string): ReturnType<typeof secureGet>
}

/** Starts the agent of a site once more, as another host would: with the same id, at another address. Disposal kills it. */
export async function startSecondAgent({ world }: PostgresCluster, site: ClusterSite): Promise<SecondAgent> {
  const config = parseDocument(await readFile(site.configFile, 'utf8'))
  const [port, metricsPort] = [await freePort(), await freePort()]
  const moved = (key: string, to: number): string => {
    const path = ['local', 'agents', 0, key]
    const address = hostPort(splitHostPort(String(config.getIn(path))).host, to)
    config.setIn(path, address)
    return address
  }
  const [address, metrics] = [moved('advertise', port), moved('metrics', metricsPort), moved('listen', port)]
  const base = join(world.dataDir, 'second-agent')
  await writeFile(`${base}.yaml`, String(config))
  const id = String(config.getIn(['local', 'agents', 0, 'id']))
  await using log = await open(`${base}.log`, 'a')
  const args = [MAIN, 'postgres', 'agent', '--config', `${base}.yaml`, '--id', id, '--data', base]
  const child = spawn(process.execPath, args, { stdio: ['ignore', log.fd, log.fd] })
  const ended = once(child, 'exit')
  return {
    address,
    get: (path) => secureGet(`https://${metrics}${path}`, join(world.dataDir, 'certs/issued/local')),
    [Symbol.asyncDispose]: async () => void (child.kill('SIGKILL'), await ended),
  }
}
