import { randomInt } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { readPems } from '@meridian/loop'
import { freePort, tempDir, waitFor } from '@meridian/testkit'
import { readFacts } from '../src/certs/certificate-facts.ts'
import { inspectFolder } from '../src/certs/certificate-state.ts'
import { createToken, foundCluster, keepCertificates, redeemToken, renewMachine } from '../src/certs/index.ts'
import type { Grant, MachineId } from '../src/certs/index.ts'
import { parseTopology } from '../src/topology-file.ts'
import type { Topology } from '../src/topology.ts'

export const LIFE_MS = 3_600_000

/** Addresses on loopback that no other test has, so all ports are free there. */
const net = `127.${randomInt(100, 200)}.${randomInt(256)}`

/** Every machine that a test may add. `us-east/h1` is the first, and `us-east/h2` has no server. */
const text = (basePort: number): string => `name: shop
basePort: ${basePort}
wan: wan/none
regions:
  - id: us-east
    zones: [a]
    hosts:
      - { name: h1, address: ${net}.1, zone: a, runs: [voter, etcd, server] }
      - { name: h2, address: ${net}.2, zone: a, runs: [node] }
  - id: eu-west
    zones: [b]
    hosts: [{ name: h1, address: ${net}.3, zone: b, runs: [voter, etcd, server, node] }]
  - { id: us-west, zones: [c], witness: true, address: ${net}.4, listen: ${net}.4 }
`

/** A state folder, and a keeper on loopback. */
export class TestMachine {
  readonly state: string
  readonly id: MachineId
  readonly told: string[] = []
  readonly #cluster: KeptCluster
  #keeper: AsyncDisposable | undefined

  constructor(cluster: KeptCluster, state: string, name: string) {
    const [region = '', host] = name.split('/')
    this.#cluster = cluster
    this.state = state
    this.id = { region, host }
  }

  get dir(): string {
    return join(this.state, 'certs')
  }

  get topology(): Topology {
    const life = { certificateLifeMs: this.#cluster.lifeMs }
    return { ...this.#cluster.topology, ...life, tls: this.folder('{process}'), secrets: join(this.state, 'postgres') }
  }

  folder(process: string): string {
    return join(this.state, 'tls', process)
  }

  redeem(token: string, witness = this.id.region === 'us-west'): Promise<{ topology: string }> {
    return redeemToken(this.state, token, { ...this.id, witness, secrets: join(this.state, 'postgres') })
  }

  renew(): Promise<void> {
    return renewMachine(this.state, this.topology, this.id, undefined, (line) => this.told.push(line))
  }

  async start(): Promise<void> {
    this.#keeper = await keepCertificates({
      state: this.state,
      machine: this.id,
      topology: () => Promise.resolve(this.topology),
      topologyFile: this.#cluster.topologyFile,
      tell: (line) => this.told.push(line),
      everyMs: 150,
    })
  }

  async stop(): Promise<void> {
    await this.#keeper?.[Symbol.asyncDispose]()
  }

  async facts(process: string) {
    const folder = this.folder(process)
    const { cert, ca } = await waitFor('three files that fit', () => readPems(folder))
    return { ...readFacts(cert, folder), ...(await inspectFolder(folder, Date.now())), cert, ca }
  }
}

/** Begins with its first machine, whose keeper runs. */
export class KeptCluster implements AsyncDisposable {
  readonly whole: Topology
  readonly topologyFile: string
  readonly first: TestMachine
  topology: Topology
  lifeMs = LIFE_MS
  readonly #folder: AsyncDisposable & { readonly path: string }
  readonly #machines: TestMachine[] = []

  private constructor(folder: AsyncDisposable & { readonly path: string }, basePort: number) {
    this.#folder = folder
    this.topologyFile = join(folder.path, 'topology.yaml')
    this.whole = parseTopology(text(basePort), this.topologyFile)
    const regions = this.whole.regions.slice(0, 1).map((region) => ({ ...region, hosts: region.hosts.slice(0, 1) }))
    this.topology = { ...this.whole, regions }
    this.first = this.machine('us-east/h1')
  }

  /** @param prepare runs before the first machine enrolls */
  static async start(prepare?: (cluster: KeptCluster) => Promise<void>): Promise<KeptCluster> {
    const basePort = (await freePort()) - 3000
    const cluster = new KeptCluster(await tempDir('kept-'), basePort)
    const { first } = cluster
    await writeFile(cluster.topologyFile, text(basePort))
    await mkdir(join(first.state, 'postgres/shop'), { recursive: true })
    await writeFile(join(first.state, 'postgres/shop/password'), 'sesame')
    await prepare?.(cluster)
    await foundCluster(first.state, first.topology)
    await first.renew()
    await first.start()
    return cluster
  }

  /** An empty one. */
  machine(name: string): TestMachine {
    const machine = new TestMachine(this, join(this.#folder.path, `m${this.#machines.length}`), name)
    this.#machines.push(machine)
    return machine
  }

  async token(grant: Grant, lifeMs?: number, { state, topology, id } = this.first): Promise<string> {
    return (await createToken(state, topology, id, { grant, lifeMs })).token
  }

  /** All others join, and get their certificates. Their keepers run. */
  async grow(): Promise<Record<'host' | 'europe' | 'witness', TestMachine>> {
    const [host, europe, witness] = [this.machine('us-east/h2'), this.machine('eu-west/h1'), this.machine('us-west')]
    await host.redeem(await this.token({ kind: 'host', region: 'us-east', server: false }))
    await europe.redeem(await this.token({ kind: 'region' }))
    await witness.redeem(await this.token({ kind: 'witness' }))
    this.topology = this.whole
    for (const each of [host, europe, witness]) {
      await each.renew()
      await each.start()
    }
    return { host, europe, witness }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const machine of this.#machines) await machine.stop()
    await this.#folder[Symbol.asyncDispose]()
  }
}
