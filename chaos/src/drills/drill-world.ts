import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { eventsOf, mergeHistories } from '@meridian/history'
import type { HistoryEvent } from '@meridian/history'
import { readFileUpTo } from '@meridian/loop'
import { parseDocument } from 'yaml'
import { hostPort, loadTopology, regionPorts } from '@meridian/deploy'
import { accessNames, initCerts, issueCerts, issueClient } from '@meridian/deploy/certs'
import { startHosts, waitFor } from '@meridian/testkit'
import type { Host, Hosts } from '@meridian/testkit'
import { longestGaps } from '@meridian/drill/result/gaps'
import type { Gap } from '@meridian/drill/result/gaps'
import { HostClient } from './host-client.ts'
import { HostRegion } from './host-region.ts'
import type { Program } from './program.ts'

const CHECKOUT = join(import.meta.dirname, '../../..')
const REGIONS = ['us-east', 'eu-west', 'ap-southeast'] as const
const MACHINES = ['h1', 'h2', 'h3'] as const
export const KEYSPACE = 'drill'
const PREFIXES = ['a', 'h', 'p'] as const
const BASE_PORT = 24_000
const START_MS_MAX = 240_000
const CERTIFICATE_LIFE_MS = 24 * 3_600_000

export interface Installation {
  readonly version: string
  readonly program: Program
}

export interface DrillRegion {
  readonly id: string
  /** Key prefix of the range that it owns at first. */
  readonly prefix: string
  /** In the order of the topology file. */
  readonly machines: HostRegion[]
  readonly servers: readonly string[]
  readonly nats: readonly string[]
  readonly voter: string
  /** Where clients of the region run. No fault stops it. */
  readonly clients: Host
}

/** Three regions of three hosts each. One client per region writes to every range all the time. */
export class DrillWorld implements AsyncDisposable {
  readonly hosts: Hosts
  readonly regions: readonly DrillRegion[]
  readonly folder: string
  /** What the hosts run at first. */
  readonly first: Installation
  /** What they run after an upgrade. */
  readonly next: Installation
  readonly #started = new AsyncDisposableStack()
  readonly #writers: HostClient[] = []
  readonly #declared: HostClient[] = []
  #observer: HostClient | undefined

  private constructor(hosts: Hosts, folder: string, first: Installation, next: Installation) {
    this.hosts = hosts
    this.folder = folder
    const asOperator = ({ version, program }: Installation): Installation => ({
      version,
      program: { ...program, env: { ...program.env, MERIDIAN_TLS: this.#certificate('operator') } },
    })
    this.first = asOperator(first)
    this.next = asOperator(next)
    const host = (name: string): Host => {
      const found = hosts.list.find((each) => each.name === name)
      if (found === undefined) throw new Error(`assertion: no host ${name}`)
      return found
    }
    this.regions = REGIONS.map((id, slot): DrillRegion => {
      const ports = regionPorts(BASE_PORT, slot)
      const machines = MACHINES.map((name) => host(`${id}-${name}`))
      // The topology puts the voter on the first host, and servers with their NATS on the first two.
      const [first, second] = machines
      if (first === undefined || second === undefined) throw new Error('assertion: a region without hosts')
      const serving = [first, second]
      const reached = {
        servers: serving.map(({ address }) => hostPort(address, ports.server(1))),
        nats: serving.map(({ address }) => `nats://${hostPort(address, ports.natsClient)}`),
        voter: `https://${hostPort(first.address, ports.globalClient)}`,
      }
      return {
        id,
        prefix: PREFIXES[slot] ?? '',
        ...reached,
        clients: host(`${id}-clients`),
        machines: machines.map((machine, at) => {
          const own = join(folder, machine.name)
          const options = {
            ...reached,
            id,
            host: machine,
            part: MACHINES[at] ?? '',
            regionsDir: join(own, 'regions'),
            dataDir: join(own, 'data'),
          }
          return new HostRegion(options, this.first.program)
        }),
      }
    })
  }

  static async start(folder: string, first: Installation, next: Installation): Promise<DrillWorld> {
    const names = REGIONS.flatMap((id) => [...MACHINES, 'clients'].map((machine) => `${id}-${machine}`))
    const hosts = await startHosts(names)
    const world = new DrillWorld(hosts, folder, first, next)
    world.#started.use(hosts)
    try {
      await world.#writeTopology()
      await world.#issueCertificates()
      world.#started.defer(() => world.#down())
      await Promise.all(world.machines.map(async (machine) => world.render(machine)))
      await Promise.all(world.machines.map((machine) => machine.up()))
      world.#observer = world.#started.use(world.#client('observe', world.regions[0]))
      await waitFor('the ranges to be open', () => eventsOf(world.#observer?.events ?? [], 'act').length > 0, {
        timeoutMs: START_MS_MAX,
        giveUp: world.#observer.failed,
      })
      for (const region of world.regions)
        world.#writers.push(world.#started.use(world.#client('write-and-read', region)))
      await world.written('to every range, from every region', world.regions)
      return world
    } catch (error) {
      await world[Symbol.asyncDispose]()
      throw error
    }
  }

  get machines(): readonly HostRegion[] {
    return this.regions.flatMap(({ machines }) => machines)
  }

  get topology(): string {
    return join(this.folder, 'topology.yaml')
  }

  async render(machine: HostRegion): Promise<void> {
    await machine.render(this.topology)
  }

  /** A machine with an empty disk at the address of a lost one. It has a new name in the topology, and does not run yet. */
  async replacementOf(region: DrillRegion, lost: HostRegion): Promise<HostRegion> {
    const at = region.machines.indexOf(lost)
    const { options, program } = lost
    const part = `${options.part}-new`
    const topology = parseDocument(String(await readFileUpTo(this.topology)))
    topology.setIn(['regions', this.regions.indexOf(region), 'hosts', at, 'name'], part)
    await writeFile(this.topology, String(topology))
    await this.#issueCertificates()
    const machine = new HostRegion({ ...options, part, dataDir: `${options.dataDir}-new` }, program)
    region.machines[at] = machine
    await this.render(machine)
    return machine
  }

  region(id: string): DrillRegion {
    const found = this.regions.find((region) => region.id === id)
    if (found === undefined) throw new Error(`no region ${id}`)
    return found
  }

  /** Everything that clients and the witness of G have recorded. All clocks are the one of this machine. */
  history(): HistoryEvent[] {
    return mergeHistories([this.#observer, ...this.#writers, ...this.#declared].map((client) => client?.events ?? []))
  }

  /** Waits until the clients of `regions` have written to every range, with writes sent after this call. */
  async written(what: string, regions: readonly DrillRegion[], timeoutMs = START_MS_MAX): Promise<void> {
    const from = now()
    await waitFor(`writes ${what}`, () => regions.every((region) => this.#wrote(region, from)), {
      timeoutMs,
      diagnose: () => JSON.stringify(eventsOf(this.history(), 'write').slice(-6)),
    })
  }

  /** The longest time in which the client of one of these regions could not write to a range, which its prefix names. */
  longestGap(regions: readonly string[], from: number, to: number): Gap | undefined {
    const writes = eventsOf(this.history(), 'write')
      .filter(({ proc }) => regions.some((id) => proc === `write-and-read-${id}`))
      .map((write) => ({ ...write, range: write.key.slice(0, write.key.indexOf('/')) }))
    return longestGaps(writes, from, to)[0]
  }

  #wrote(region: DrillRegion, from: number): boolean {
    const written = eventsOf(this.#writers[this.regions.indexOf(region)]?.events ?? [], 'write')
    return PREFIXES.every((prefix) =>
      written.some(({ key, status, t0 }) => status === 'ok' && t0 > from && key.startsWith(`${prefix}/`)),
    )
  }

  /** Records what all regions have in quarantine, before it is deleted. */
  async declareLosses(): Promise<void> {
    const client = this.#client('read-quarantine', this.regions[0])
    this.#declared.push(client)
    await client.ended()
  }

  /** Stops the writers and the witness, and reads everything that is stored. */
  async finalHistory(): Promise<HistoryEvent[]> {
    const clients = [...this.#writers, ...(this.#observer === undefined ? [] : [this.#observer])]
    await Promise.all(clients.map((client) => client[Symbol.asyncDispose]()))
    return mergeHistories([this.history(), await this.#client('read-all', this.regions[0]).ended()])
  }

  #client(
    script: 'observe' | 'read-all' | 'read-quarantine' | 'write-and-read',
    region: DrillRegion | undefined,
  ): HostClient {
    if (region === undefined) throw new Error('assertion: a world without regions')
    const { id, clients, servers, nats } = region
    return new HostClient(clients, { home: CHECKOUT }, script, {
      name: `${script}-${id}`,
      region: id,
      servers,
      nats,
      tls: this.#certificate('operator'),
      // The pause counts into each gap. With more writes, nine hosts would use up two cores, and gaps would measure that.
      writePauseMs: 200,
      keyspace: KEYSPACE,
      prefixes: PREFIXES,
      voters: this.regions.map((each) => ({ region: each.id, clientUrl: each.voter })),
    })
  }

  async #writeTopology(): Promise<void> {
    const topology = parseDocument(await readFile(join(CHECKOUT, 'regions/topology.yaml'), 'utf8'))
    topology.set('basePort', BASE_PORT)
    const regions = this.regions.map(({ id, machines }) => ({
      id,
      zones: MACHINES.map((name) => `${id}-${name}`),
      hosts: machines.map(({ host }, at) => ({
        name: MACHINES[at],
        address: host.address,
        zone: `${id}-${MACHINES[at]}`,
      })),
    }))
    topology.set('regions', regions)
    topology.set('tls', { folder: this.#certificate('{process}') })
    await mkdir(this.folder, { recursive: true })
    await writeFile(this.topology, String(topology))
  }

  #certificate(name: string): string {
    return join(this.folder, 'tls', name)
  }

  /** One for each process of the topology, and one for operators and clients, who also watch the stores. */
  async #issueCertificates(): Promise<void> {
    const topology = await loadTopology(this.topology)
    const authorities = join(this.folder, 'authorities')
    const life = { nowMs: Date.now(), lifeMs: CERTIFICATE_LIFE_MS }
    await initCerts(authorities, topology, life.nowMs)
    await issueCerts(authorities, topology, undefined, life, (_, name) => this.#certificate(name))
    const hosts = [...new Set(REGIONS.flatMap((id) => accessNames(topology.name, id, 'server')))]
    const operator = { region: REGIONS[0], name: 'admin', hosts }
    await issueClient(authorities, topology, operator, life, this.#certificate('operator'))
  }

  async #down(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.down()))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#started.disposeAsync()
  }
}

/** The time of events in histories, ns. */
export const now = (): number => Number(process.hrtime.bigint())
