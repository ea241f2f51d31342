import { chmod, cp, mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { HostRegion, outputOf } from '@meridian/chaos/drills'
import type { Ended } from '@meridian/chaos/drills'
import { HOME } from '@meridian/cli'
import { hostPort, regionPorts } from '@meridian/deploy'
import { startHosts, tempDir, thisMachine } from '@meridian/testkit'
import type { Host, HostProcess } from '@meridian/testkit'
import { parseDocument } from 'yaml'

export const REGIONS = ['us-east', 'eu-west', 'ap-southeast'] as const
const NOBODY = 65_534

async function succeeded(child: HostProcess): Promise<string> {
  const { code, out, err } = await outputOf(child).ended
  if (code !== 0) throw new Error(`${child.spawnargs.join(' ')} ended with ${code}:\n${out}${err}`)
  return out
}

const root = (command: string, ...args: string[]) => succeeded(thisMachine('root').spawn(command, args))

async function bundle(out: string): Promise<string> {
  await root(join(HOME, 'meridian'), 'bundle', '--out', out)
  return join(out, (await readdir(out)).find((name) => name.endsWith('.tar.gz')) ?? 'no archive')
}

/** Its programs run as `nobody`, in `home`, and see nothing of the environment of the test. */
const asNobody = (host: Host, home: string): Host => ({
  ...host,
  spawn: (command, args) => {
    const user = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups']
    const env = ['PATH=/usr/bin:/bin', `HOME=${home}`, `MERIDIAN_STATE=${home}`, `MERIDIAN_REGIONS=${home}`]
    return host.spawn('setpriv', [...user, 'env', '-i', ...env, command, ...args], { cwd: home })
  },
})

/**
 * Three regions on three hosts with mTLS, installed from the archive as `docs/operating/install.md` says, and a fourth host for
 * people and applications. No process of it has root. `MERIDIAN_TEST_ARCHIVE` may name an archive that is built already.
 *
 * @param clients get a certificate
 */
export async function installCluster(clients: readonly string[]) {
  await using started = new AsyncDisposableStack()
  const { path: folder } = started.use(await tempDir('installed-'))
  await chmod(folder, 0o755)
  const archive = process.env['MERIDIAN_TEST_ARCHIVE'] ?? (await bundle(join(folder, 'bundle')))
  const installed = join(folder, 'installed')
  await mkdir(installed)
  await root('tar', '-xzf', archive, '-C', installed, '--strip-components=1')
  const program = join(installed, 'bin/meridian')

  const { list } = started.use(await startHosts([...REGIONS, 'office']))
  const topology = parseDocument(await readFile(join(installed, 'regions/topology.yaml'), 'utf8'))
  topology.set('tls', { folder: join(folder, 'tls/{process}') })
  topology.set(
    'regions',
    REGIONS.map((id, at) => ({ id, zones: [`${id}-a`], address: list[at]?.address, listen: list[at]?.address })),
  )
  const hosts = await Promise.all(
    list.map(async (host) => {
      await cp(join(installed, 'regions'), join(folder, host.name), { recursive: true })
      await writeFile(join(folder, host.name, 'topology.yaml'), String(topology))
      return asNobody(host, join(folder, host.name))
    }),
  )
  const [office, officeAsRoot] = [hosts.at(-1), list.at(-1)]
  if (office === undefined || officeAsRoot === undefined) throw new Error('assertion: no hosts')
  await mkdir(join(folder, 'tls'))
  await root(
    'chown',
    '-R',
    `${NOBODY}:${NOBODY}`,
    ...['tls', ...hosts.map(({ name }) => name)].map((name) => join(folder, name)),
  )
  const issued = join(folder, 'office/certs/issued')
  for (const args of [['init'], ['issue'], ...clients.map((name) => ['issue', '--client', name, '--feed'])])
    await succeeded(office.spawn(program, ['certs', ...args]))
  await succeeded(office.spawn('cp', ['-r', ...REGIONS.map((id) => `${issued}/${id}/.`), join(folder, 'tls')]))

  const regions = hosts.slice(0, REGIONS.length).map((host, slot) => {
    const ports = regionPorts(Number(topology.get('basePort')), slot)
    const options = {
      id: host.name,
      host,
      regionsDir: join(folder, host.name),
      dataDir: join(folder, host.name, 'data'),
      servers: [hostPort(host.address, ports.server(1))],
      nats: [`nats://${hostPort(host.address, ports.natsClient)}`],
      voter: `https://${hostPort(host.address, ports.globalClient)}`,
    }
    return new HostRegion(options, { home: installed, node: '/bin/sh', main: program })
  })
  started.defer(async () => void (await Promise.all(regions.map((region) => region.down()))))
  await Promise.all(regions.map(({ host }) => succeeded(host.spawn(program, ['region', 'render']))))
  await Promise.all(regions.map((region) => region.up()))

  const [server = '', nats = ''] = regions.slice(0, 1).flatMap(({ options }) => [...options.servers, ...options.nats])
  const tlsOf = (client: string): string => join(issued, 'clients', client)
  const begin = (client: string, ...args: string[]): HostProcess =>
    office.spawn(program, ['--server', server, '--tls', tlsOf(client), ...args])
  const owned = started.move()
  return {
    /** A command in the office. It knows one server, in the first region. */
    begin,
    run: (client: string, ...args: string[]): Promise<Ended> => outputOf(begin(client, ...args)).ended,
    /** @throws Error unless it exits with 0 */
    must: (client: string, ...args: string[]): Promise<string> => succeeded(begin(client, ...args)),
    /** A script of this checkout, which `nobody` may be unable to read. Its first arguments say how to connect. */
    application: (script: string, client: string, ...args: string[]): HostProcess =>
      officeAsRoot.spawn(process.execPath, [script, server, nats, tlsOf(client), ...args]),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}
