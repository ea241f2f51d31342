import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import type { MeridianClient } from '@meridian/client'
import { replaceFile } from '@meridian/deploy'
import { untilDone } from '@meridian/drill/wait-until'
import type { Waiting } from '@meridian/drill/wait-until'
import { findProxies, programEnv } from '@meridian/drill/workload/postgres/proxies'
import type { RegionProxy } from '@meridian/drill/workload/postgres/proxies'
import { contextIn } from '@meridian/lab'
import type { World, WorldRegion } from '@meridian/lab'
import { systemClock } from '@meridian/loop'
import { parseAddress, value, withDatabase } from '@meridian/postgres'
import { TenantTaxServiceDefinition } from '@meridian/protocol'
import { sumOfFlows, USAGE_EVERY_MS, USAGE_KEPT_MS } from '@meridian/tax'
import type { Flow } from '@meridian/tax'
import { EMPTY_KEY, operationId, regionId } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { parseDocument } from 'yaml'
import { hasCompleteCopies } from '../postgres/shop.ts'

/** Only prevents an endless wait: a database may be large, ms. */
const COPY_MS_MAX = 6 * 3_600_000
/** Longer than the pause between two reports of a proxy, ms. */
const QUIET_MS = 1.5 * USAGE_EVERY_MS

/** A lab whose keyspace is one range, with a copy in every region. */
export class PlacementLab {
  readonly #world: World
  readonly #keyspace: KeyspaceName
  readonly #client: MeridianClient
  readonly #proxies: readonly RegionProxy[]
  readonly #waiting: Waiting

  private constructor(world: World, client: MeridianClient, proxies: readonly RegionProxy[], signal: AbortSignal) {
    const [first] = proxies
    if (first === undefined) throw new Error('assertion: a lab without a proxy')
    this.#world = world
    this.#keyspace = first.keyspace
    this.#client = client
    this.#proxies = proxies
    this.#waiting = { clock: systemClock, signal }
  }

  /** @param open owns its connection */
  static async open(world: World, context: CommandContext, open: AsyncDisposableStack): Promise<PlacementLab> {
    const own = contextIn(world, context)
    const { client } = open.use(await connect(own, { need: 'map', follow: true }))
    return new PlacementLab(world, client, (await findProxies(own.options, {})).all, context.signal)
  }

  /** What leads a program to the proxy of this region. */
  envOf(region: string): Promise<Record<string, string>> {
    const proxy = this.#proxies.find((each) => each.region === region)
    if (proxy === undefined) throw new Error(`assertion: ${region} has no proxy`)
    return programEnv(proxy)
  }

  /** Resolves when every proxy leads there, and all other regions follow. */
  async moveTo(owner: string): Promise<void> {
    const keyspace = this.#keyspace
    const { signal } = this.#waiting
    const range = () => this.#client.router.map.global.ranges.list(keyspace)[0]
    await this.#copied(range()?.owner ?? owner)
    // On a busy machine, a transfer may give up so as to keep the pause short.
    await untilDone(this.#waiting, `the move to ${owner}`, async () => {
      if (range()?.owner === owner) return
      const order = { keyspace, key: EMPTY_KEY, target: regionId(owner), reason: 'bench placement' }
      await this.#client.operations.transfer(operationId(`bench-${randomBytes(8).toString('hex')}`), order, { signal })
      throw new Error('it has only begun')
    })
    await this.#copied(owner)
    await this.#ledTo(owner)
  }

  /** As an operator does it: the agent starts again with another configuration. @param standby undefined: none */
  async synchronize(owner: string, standby: string | undefined): Promise<void> {
    const agentOf = (region: string) => this.#region(region).nodes[0]
    const file = join(this.#world.dataDir, 'regions', owner, 'meridian.yaml')
    const config = parseDocument(await readFile(file, 'utf8'))
    const field = ['local', 'agents', 0, 'synchronousStandby']
    if (standby === undefined) config.deleteIn(field)
    else config.setIn(field, agentOf(standby)?.id)
    await replaceFile(file, String(config))
    await this.#world.restart(agentOf(owner)?.processName ?? '')
    const sql = `select exists (select from pg_stat_replication where sync_state = 'quorum')`
    await untilDone(this.#waiting, `commits in ${owner} to wait for ${standby ?? 'no standby'}`, async () => {
      const waits = await withDatabase(this.#database(owner), (db) => value(db, sql))
      if (waits !== (standby !== undefined)) throw new Error('the agent has not changed that')
    })
    await this.#ledTo(owner)
  }

  /** All that the proxies have counted since the start. Ask while no client runs: it waits for their last reports. */
  async traffic(): Promise<readonly Flow[]> {
    const { clock, signal } = this.#waiting
    const calls = this.#client.calls.of(TenantTaxServiceDefinition, { signal })
    const read = () => calls.getTraffic({ keyspace: this.#keyspace, sinceMs: USAGE_KEPT_MS })
    return untilDone(this.#waiting, 'the counts of the proxies', async () => {
      const before = await read()
      await clock.sleep(QUIET_MS, signal)
      const { traffic, unknown } = await read()
      const gap = unknown.find(({ ongoing }) => ongoing)
      if (gap !== undefined) throw new Error(`${gap.region}: ${gap.reason}`)
      if (sumOfFlows(traffic).transactions !== sumOfFlows(before.traffic).transactions)
        throw new Error('a client still runs')
      return traffic
    })
  }

  async #copied(owner: string): Promise<void> {
    for (const { id } of this.#world.regions.filter((region) => region.id !== owner))
      await untilDone({ ...this.#waiting, limitMs: COPY_MS_MAX }, `a complete copy in ${id}`, async () => {
        if (!(await withDatabase(this.#database(id), hasCompleteCopies))) throw new Error('it is not complete')
      })
  }

  async #ledTo(owner: string): Promise<void> {
    const { port } = this.#database(owner).hosts[0] ?? {}
    for (const { region, address } of this.#proxies)
      await untilDone(this.#waiting, `the proxy of ${region} to lead to ${owner}`, async () => {
        const found = await withDatabase(address, (db) => value(db, 'select inet_server_port()'))
        if (found !== port) throw new Error('it leads to another database')
      })
  }

  #region(id: string): WorldRegion {
    const found = this.#world.regions.find((region) => region.id === id)
    if (found === undefined) throw new Error(`assertion: the lab has no region ${id}`)
    return found
  }

  #database(region: string): ReturnType<typeof parseAddress> {
    return { ...parseAddress(this.#region(region).database?.url ?? ''), user: 'postgres' }
  }
}
