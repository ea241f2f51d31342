import { once } from 'node:events'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { HostClient, HostRegion } from '@meridian/chaos/drills'
import type { Begun, Program } from '@meridian/chaos/drills'
import { hostPort, regionPorts } from '@meridian/deploy'
import { findBinary, waitFor } from '@meridian/testkit'
import type { Host, HostProcess } from '@meridian/testkit'
import { parseDocument } from 'yaml'
import { HOME } from '@meridian/cli'
import { THIS_SOURCE } from './program.ts'

const REGIONS = ['us-east', 'eu-west', 'ap-southeast'] as const
/** One for each region, and one that no network cut affects. */
export const HOST_NAMES: readonly string[] = [...REGIONS, 'observer']
export const KEYSPACE = 'k'
/** Key prefixes: one for the range that each region owns at first. */
export const PREFIXES = ['a', 'h', 'p'] as const

interface VoterStatus {
  readonly Endpoint: string
  readonly Status: { readonly leader: number; readonly header: { readonly member_id: number } }
}

/**
 * Three regions on three hosts, deployed as `docs/operating/regions.md` says: one topology, its rendered folders, `region up`.
 */
export class HostWorld implements AsyncDisposable {
  regions: readonly HostRegion[]
  readonly #observer: Host
  readonly #folder: string
  readonly #basePort: number

  private constructor(regions: readonly HostRegion[], observer: Host, folder: string, firstPort: number) {
    this.regions = regions
    this.#observer = observer
    this.#folder = folder
    this.#basePort = firstPort
  }

  /**
   * @param hosts those of `HOST_NAMES`
   * @param basePort default: that of the committed topology
   */
  static async start(
    folder: string,
    hosts: readonly Host[],
    { program = THIS_SOURCE, basePort }: { readonly program?: Program; readonly basePort?: number } = {},
  ): Promise<HostWorld> {
    await using started = new AsyncDisposableStack()
    const topology = parseDocument(await readFile(join(HOME, 'regions/topology.yaml'), 'utf8'))
    if (basePort !== undefined) topology.set('basePort', basePort)
    topology.set('tls', 'insecure')
    const firstPort = Number(topology.get('basePort'))
    const [machines, observer] = [hosts.slice(0, REGIONS.length), hosts[REGIONS.length]]
    if (observer === undefined) throw new Error('too few hosts')
    for (const [at, { address }] of machines.entries()) {
      for (const key of ['address', 'listen']) topology.setIn(['regions', at, key], address)
    }
    // The committed topology has five regions; here G has a voter in each of these three.
    for (let at = 4; at >= REGIONS.length; at -= 1) topology.deleteIn(['regions', at])
    await writeFile(join(folder, 'topology.yaml'), String(topology))
    const regions = machines.map((host, slot) => regionOn(host, host.name, folder, firstPort, slot, program))
    const world = new HostWorld(regions, observer, folder, firstPort)
    await world.render()
    started.use(world)
    await Promise.all(regions.map((region) => region.up()))
    started.move()
    return world
  }

  /** Renders the topology on the host of each region, for `regions` or for all. */
  async render(regions: readonly HostRegion[] = this.regions): Promise<void> {
    await Promise.all(regions.map((region) => region.render(join(this.#folder, 'topology.yaml'))))
  }

  /** Changes one value of the topology; `render` applies it. */
  async set(path: readonly (string | number)[], value: unknown): Promise<void> {
    const file = join(this.#folder, 'topology.yaml')
    const topology = parseDocument(await readFile(file, 'utf8'))
    topology.setIn(path, value)
    await writeFile(file, String(topology))
  }

  /** Makes the voter of this region the leader of G. */
  async leadFrom(region: HostRegion): Promise<void> {
    const { voter } = region.options
    const leads = async (): Promise<boolean> => {
      const statuses = JSON.parse(await this.#etcdctl(this.regions, 'endpoint', 'status', '--write-out=json'))
      // JSON has rounded the last digits of both ids, in the same way.
      const isLeader = ({ Status }: VoterStatus) => Status.leader === Status.header.member_id
      const leader = statuses.find(isLeader)?.Endpoint
      if (leader === voter) return true
      const current = this.regions.filter(({ options }) => options.voter === leader)
      if (current.length > 0) await this.#etcdctl(current, 'move-leader', await this.#memberId(region))
      return false
    }
    await waitFor(`the voter of ${region.id} to lead`, leads, { timeoutMs: 60_000 })
  }

  /**
   * Replaces a lost machine of a region, as `docs/operating/regions.md` says. The disk of the new one is empty. The caller starts
   * the region, and then waits for the end of the returned command.
   */
  async replaceMachine(region: HostRegion): Promise<Begun> {
    await rm(region.options.dataDir, { recursive: true })
    return this.#waiting(region, 'replace')
  }

  /** Lets a region join that no other one knows, on the host of one that was removed. The caller starts it. */
  async join(id: string, gone: HostRegion): Promise<{ readonly region: HostRegion; readonly command: Begun }> {
    const at = this.regions.indexOf(gone)
    const slot = this.regions.length
    const zones = ['a', 'b', 'c'].map((zone) => `${id}-${zone}`)
    const { address } = gone.host
    await this.set(['regions', at], { id, zones, address, listen: address, slot })
    const region = regionOn(gone.host, id, this.#folder, this.#basePort, slot, gone.program)
    this.regions = this.regions.with(at, region)
    await this.render([region])
    return { region, command: await this.#waiting(region, 'join') }
  }

  /** Begins the command at another region, and returns when it waits for the start of this one. */
  async #waiting({ id }: HostRegion, verb: 'join' | 'replace'): Promise<Begun> {
    const other = this.regions.find((region) => region.id !== id)
    if (other === undefined) throw new Error('no other region')
    const command = other.begin('region', verb, id, '--topology', join(this.#folder, 'topology.yaml'))
    await command.said(`meridian region up ${id}`)
    return command
  }

  /** All keys and values of the global tier, as a voter has them. */
  globalRecords(): Promise<string> {
    return this.#etcdctl(this.regions, 'get', '--prefix', '/')
  }

  async #memberId({ id }: HostRegion): Promise<string> {
    const others = this.regions.filter((other) => other.id !== id)
    const lines = (await this.#etcdctl(others, 'member', 'list')).split('\n').map((line) => line.split(', '))
    const [memberId] = lines.find(([, , name]) => name === id) ?? []
    if (memberId === undefined) throw new Error(`G has no member ${id}`)
    return memberId
  }

  /** Asks the voters of `regions`, from the host that no network cut affects. */
  #etcdctl(regions: readonly HostRegion[], ...args: readonly string[]): Promise<string> {
    const endpoints = regions.map(({ options }) => options.voter).join(',')
    return output(this.#observer.spawn(findBinary('etcdctl'), ['--endpoints', endpoints, ...args]))
  }

  region(id: string): HostRegion {
    const found = this.regions.find((region) => region.id === id)
    if (found === undefined) throw new Error(`no region ${id}`)
    return found
  }

  /**
   * Runs a program of `chaos/src/hosts` as a client of the region. It runs on the region's host, or on the host that no
   * network cut affects.
   *
   * @param life distinguishes programs of the same kind and region that record one history
   * @param program release whose client it uses
   */
  client(
    script: 'observe' | 'read-all' | 'write-and-read',
    region: HostRegion,
    life = 'once',
    program = THIS_SOURCE,
  ): HostClient {
    const { host, options } = region
    const name = `${script}-${region.id}-${life}`
    return new HostClient(script === 'write-and-read' ? host : this.#observer, program, script, {
      name,
      region: region.id,
      servers: options.servers,
      nats: options.nats,
      keyspace: KEYSPACE,
      prefixes: PREFIXES,
      voters: this.regions.map(({ id, options: { voter } }) => ({ region: id, clientUrl: voter })),
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.regions.map((region) => region.down()))
  }
}

function regionOn(
  host: Host,
  id: string,
  folder: string,
  basePort: number,
  slot: number,
  program: Program,
): HostRegion {
  const ports = regionPorts(basePort, slot)
  const options = {
    id,
    host,
    regionsDir: join(folder, id, 'regions'),
    dataDir: join(folder, id, 'data'),
    servers: [hostPort(host.address, ports.server(1))],
    nats: [`nats://${hostPort(host.address, ports.natsClient)}`],
    voter: `http://${hostPort(host.address, ports.globalClient)}`,
  }
  return new HostRegion(options, program)
}

/** Returns what a program wrote to stdout. @throws Error with its stderr if it failed */
async function output(child: HostProcess): Promise<string> {
  const text = { out: '', err: '' }
  child.stdout.on('data', (chunk: Buffer) => (text.out += chunk.toString()))
  child.stderr.on('data', (chunk: Buffer) => (text.err += chunk.toString()))
  await once(child, 'close')
  if (child.exitCode !== 0) throw new Error(text.err)
  return text.out
}
