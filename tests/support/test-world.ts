import { cp, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { MeridianClient } from '@meridian/client'
import { openNatsBus } from '@meridian/feed/nats'
import { startWorld } from '@meridian/lab'
import type { World, WorldRegion } from '@meridian/lab'
import { silentLogger } from '@meridian/loop'
import { freeBasePort, onFreePorts } from '@meridian/testkit'
import { regionId } from '@meridian/topology'
import { parseDocument } from 'yaml'
import { worldDefaults } from '../../packages/server/src/world.ts'
import { MAIN } from './program.ts'

export interface TestWorldOptions {
  /** Number of data nodes per region, in the order of `regions/topology.yaml`. */
  readonly nodes: readonly number[]
  /** Number of servers per region. Default: as in that file. */
  readonly servers?: readonly number[]
  readonly moratorium: boolean
  /** Default: plain text. */
  readonly tls?: boolean
}

/** These tests do not check the links. */
const CALIBRATION_SAMPLES = 5

/** Starts a world of real processes in a subfolder of `folder` and waits until it serves. */
export async function startTestWorld(
  folder: string,
  { nodes, servers = [], moratorium, tls = false }: TestWorldOptions,
): Promise<World> {
  const defaults = worldDefaults(join(folder, 'world'))
  const topology = parseDocument(await readFile(defaults.topologyFile, 'utf8'))
  topology.set('moratorium', moratorium)
  for (const [at, count] of nodes.entries()) topology.setIn(['regions', at, 'nodes'], count)
  for (const [at, count] of servers.entries()) topology.setIn(['regions', at, 'servers'], count)
  const topologyFile = join(folder, 'topology.yaml')
  await writeFile(topologyFile, String(topology))
  await cp(join(dirname(defaults.topologyFile), 'wan'), join(folder, 'wan'), { recursive: true })
  const binaries = { ...defaults.binaries, main: MAIN }
  const options = { ...defaults, binaries, topologyFile, calibrationSamples: CALIBRATION_SAMPLES }
  return onFreePorts(async () => {
    const basePort = await freeBasePort()
    return startWorld({ ...options, basePort, regions: nodes.length, etcdMembers: 1, fresh: true, insecure: !tls })
  })
}

export const dialling = ({ hosts, proxy }: WorldRegion) => ({ hosts, proxy })

/** A client in this process that connects from the region and has the whole map. */
export async function clientIn(region: WorldRegion): Promise<AsyncDisposable & { readonly client: MeridianClient }> {
  await using opened = new AsyncDisposableStack()
  const name = `test-${region.id}`
  const bus = opened.use(await openNatsBus({ servers: region.nats, name, log: silentLogger }))
  const { id, servers } = region
  const client = opened.use(
    new MeridianClient({ servers, region: regionId(id), bus, dialling: dialling(region), name }),
  )
  await client.synced(AbortSignal.timeout(30_000))
  const owned = opened.move()
  return { client, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

/** Names of the processes of a region, in start order. */
export function processesOf(world: World, region: string): string[][] {
  const names = world.processes().flatMap((each) => (each.region === region ? [each.name] : []))
  return [/\/etcd-/, /\/nats$/, /-s\d+$/, /-n\d+$/].map((kind) => names.filter((name) => kind.test(name)))
}

/**
 * What `predictLoss` says of a region with one range, once the standby has all of it. A range is not taken over before its first copy
 * is finished. A transfer would wait for that copy, so its plan names no obstacle.
 */
export const copiedTo = (target: string): object => ({ ranges: [{ target, lagEntries: '0' }] })

export async function killRegion(world: World, region: string): Promise<void> {
  await Promise.all(
    processesOf(world, region)
      .flat()
      .map((name) => world.kill(name)),
  )
}

/** Resolves when every process reports that it is ready. */
export async function startRegion(world: World, region: string): Promise<void> {
  for (const names of processesOf(world, region)) await Promise.all(names.map((name) => world.restart(name)))
}
