import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { waitFor } from '@meridian/testkit'
import { KEYSPACE } from './drill-world.ts'
import type { DrillRegion, DrillWorld, Installation } from './drill-world.ts'

/** Longer than the others wait before they take over the ranges of a region with a lease of 9 s. */
const SILENCE_MS = 20_000

/** One operation of a day in production, while clients write. */
export interface Operation {
  readonly name: string
  readonly says: string
  /** Longest time without a write that is allowed, ms. */
  readonly boundMs: number
  /** Regions whose clients can write all the time. Default: all. */
  readonly writing?: readonly string[]
  readonly play: (world: DrillWorld) => Promise<void>
}

const [EAST, WEST, ASIA] = ['us-east', 'eu-west', 'ap-southeast'] as const

/** Runs the program on the first host of a region, as an operator who is logged in there. @throws Error with its message */
async function told(region: DrillRegion, ...args: readonly string[]): Promise<string> {
  const [machine] = region.machines
  if (machine === undefined) throw new Error('assertion: a region without hosts')
  const { code, out, err } = await machine.meridian(...args)
  if (code !== 0) throw new Error(`meridian ${args.join(' ')} ended with ${code}: ${err || out}`)
  return out
}

/** The host whose node leads the range that the region owned at first. */
async function leadingMachine(region: DrillRegion) {
  const { leader } = JSON.parse(await told(region, 'route', `${KEYSPACE}/${region.prefix}`, '--json')) as {
    leader: string
  }
  const machine = region.machines.find(({ options }) => leader.startsWith(`${region.id}-${options.part}-`))
  if (machine === undefined) throw new Error(`${leader} leads ${region.prefix}, and is not of ${region.id}`)
  return machine
}

/**
 * The lost host may have run the controller of the region too. Then another one is elected after 5 s, and it waits for 6.4 s
 * of silence before it replaces the leader (docs/internals/timers.md). The rest is for a busy machine.
 */
const FAILOVER_MS = 15_000

/**
 * Loses every machine with its disks, and restores a backup. Nobody writes meanwhile.
 *
 * @returns the number of keys before and after
 */
export async function loseEverything(world: DrillWorld, backups: string): Promise<readonly [number, number]> {
  const operator = world.region(EAST)
  const keys = async (): Promise<number> => Number(await told(operator, 'scan', KEYSPACE, '--count'))
  const before = await keys()
  const { backup } = JSON.parse(await told(operator, 'backup', 'create', '--to', backups, '--json')) as {
    backup: string
  }
  await Promise.all(world.machines.map(({ host }) => host.powerOff()))
  await Promise.all(world.machines.map(({ options }) => rm(options.dataDir, { recursive: true })))
  // A backup is restored only where all machines run one version.
  for (const machine of world.machines) machine.program = world.next.program
  await Promise.all(world.machines.map((machine) => world.render(machine)))
  await Promise.all(world.machines.map((machine) => machine.up()))
  await told(operator, 'backup', 'restore', join(backups, backup), '--yes')
  return [before, await keys()]
}

/** Lets `upgrade run` go round. What its command asks for is done here, as a package manager and systemd do it on a host. */
async function upgrade(world: DrillWorld, to: Installation, regions: readonly string[]): Promise<void> {
  const orders = await mkdtemp(join(world.folder, 'orders-'))
  const order = join(orders, '{address}')
  const install = `touch ${order}; until [ -e ${order}.done ]; do sleep 0.1; done`
  const run = ['upgrade', 'run', ...regions, '--to', to.version, '--install', install]
  const ended = new AbortController()
  const carryOut = async (): Promise<void> => {
    for (const done = new Set<string>(); !ended.signal.aborted; await delay(100)) {
      const files = await readdir(orders)
      const machine = world.machines.find(({ host }) => files.includes(host.address) && !done.has(host.address))
      if (machine === undefined) continue
      await machine.down()
      machine.program = to.program
      // On a busy machine a start may take too long. systemd repeats it.
      await machine.up().catch(() => machine.up())
      done.add(machine.host.address)
      await writeFile(join(orders, `${machine.host.address}.done`), '')
    }
  }
  await Promise.all([told(world.region(EAST), ...run).finally(() => ended.abort()), carryOut()])
}

export const OPERATIONS: readonly Operation[] = [
  {
    name: 'restart',
    says: 'every server and node of a region is restarted, one after the other',
    boundMs: 1000,
    play: async (world) => void (await told(world.region(EAST), 'region', 'restart', EAST)),
  },
  {
    name: 'power',
    says: 'the host of a leader loses its power, and starts again',
    boundMs: FAILOVER_MS,
    play: async (world) => {
      const region = world.region(WEST)
      const machine = await leadingMachine(region)
      await machine.host.powerOff()
      await world.written('without the host', world.regions)
      await machine.up()
    },
  },
  {
    name: 'setting',
    says: 'the node lease is changed in all regions',
    boundMs: 1000,
    play: async (world) => {
      await told(world.region(EAST), 'config', 'set', 'nodeLease', '5s')
      await told(world.region(ASIA), 'config', 'set', 'nodeLease', '6s')
    },
  },
  {
    name: 'evacuate',
    says: 'all ranges leave a region, and come back',
    boundMs: 3000,
    play: async (world) => {
      await told(world.region(EAST), 'region', 'evacuate', ASIA, '--reason', 'drill')
      await told(world.region(EAST), 'region', 'return', ASIA)
    },
  },
  {
    name: 'cut',
    says: 'a region is cut off until others have taken its ranges, then the network works again',
    boundMs: 25_000,
    writing: [EAST, WEST],
    play: async (world) => {
      const cut = world.region(ASIA)
      const inside = [...cut.machines.map(({ host }) => host), cut.clients]
      const outside = world.regions
        .filter((region) => region !== cut)
        .flatMap((region) => [...region.machines.map(({ host }) => host), region.clients])
      await Promise.all(inside.flatMap((one) => outside.map((other) => world.hosts.cut(one, other))))
      const sinceMs = performance.now()
      await waitFor('the silence', () => performance.now() - sinceMs > SILENCE_MS, { timeoutMs: 2 * SILENCE_MS })
      await world.written('elsewhere', [world.region(EAST), world.region(WEST)])
      await world.hosts.heal()
      await world.written('from every region', world.regions)
    },
  },
  {
    name: 'replace',
    says: 'a host is lost for good, and a machine with an empty disk replaces it',
    boundMs: FAILOVER_MS,
    play: async (world) => {
      const region = world.region(EAST)
      const lost = await leadingMachine(region)
      await lost.host.powerOff()
      // Before that, the region may not have noticed that the host is lost.
      await world.written('without the host', world.regions)
      const machine = await world.replacementOf(region, lost)
      const [host = '', by = ''] = [lost, machine].map(({ options }) => options.part)
      const args = ['region', 'replace', EAST, '--host', host, '--by', by, '--topology', world.topology]
      await Promise.all([told(world.region(WEST), ...args), machine.up()])
    },
  },
  {
    name: 'leave',
    says: 'a region leaves the cluster, and joins it again with empty disks',
    boundMs: 3000,
    writing: [EAST, WEST],
    play: async (world) => {
      const operator = world.region(EAST)
      const region = world.region(ASIA)
      await told(operator, 'region', 'evacuate', ASIA, '--reason', 'drill')
      // What it wrote alone while it was cut off.
      await world.declareLosses()
      const { shards } = JSON.parse(await told(operator, 'quarantine', 'list', '--region', ASIA, '--json')) as {
        shards: readonly { shardId: string }[]
      }
      for (const shard of new Set(shards.map(({ shardId }) => shardId)))
        await told(operator, 'quarantine', 'drop', shard, '--region', ASIA, '--yes')
      await told(operator, 'region', 'remove', ASIA)
      await Promise.all(region.machines.map((machine) => machine.down()))
      await Promise.all(region.machines.map(({ options }) => rm(options.dataDir, { recursive: true })))
      const joined = told(operator, 'region', 'join', ASIA, '--topology', world.topology)
      await Promise.all([joined, ...region.machines.map((machine) => machine.up())])
    },
  },
  {
    name: 'upgrade',
    says: 'all hosts are upgraded to another version, and those of one region go back',
    boundMs: 3000,
    play: async (world) => {
      await upgrade(world, world.next, [])
      await upgrade(world, world.first, [ASIA])
    },
  },
]
