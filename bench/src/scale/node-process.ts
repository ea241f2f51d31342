// A process with some of the nodes of `meridian bench scale`. It does what `fleet.ts` asks, and ends with that process.
import { subscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { inParallel, readPems, silentLogger, TlsIdentity } from '@meridian/loop'
import { limitConnects } from '@meridian/rpc'
import { countBuffersAsHeap } from '@meridian/server'
import type { DatalessNode } from './dataless-node.ts'
import { ZONES } from './layout.ts'
import { LightNode } from './light-node.ts'
import { SimulatedNode } from './nodes.ts'

/** The certificates of the nodes do not change during a run. */
const NEVER_MS = 2 ** 30
/** So many nodes of a process register at the same time. */
const STARTING_MAX = 32
/** So many of them fetch their shards at the same time. Most of these still pause before they reconnect. */
const RELEASED_MAX = 128
const LOOK_EVERY_MS = 50

export interface NodePlace {
  readonly id: string
  /** Its number in the region, from 0. Each three in a row have the same shards, and are in the same process. */
  readonly place: number
  /** Of its certificate. */
  readonly folder: string
}

const nodes: DatalessNode[] = []
const byId = new Map<string, DatalessNode>()
const sockets = new Set<Socket>()
/** The light nodes that may not connect yet. */
const held = new Set<string>()
let isCut = false
const delay = monitorEventLoopDelay()
let cpu = process.cpuUsage()

const sum = (of: (node: DatalessNode) => number): number => nodes.reduce((total, node) => total + of(node), 0)
const isServed = (node: DatalessNode): boolean => !node.isAlive || (node.isAssigned && node.hasLease)
const refuse = (socket: Socket): void => void socket.on('error', () => {}).destroy(new Error('the network is cut'))

const commands = {
  prepare: async (places: readonly NodePlace[], servers: readonly string[], isLight: boolean): Promise<void> => {
    for (const { id, place, folder } of places) {
      const node = isLight
        ? new LightNode(id, place, servers, await readPems(folder), () => isCut || held.has(id))
        : new SimulatedNode(id, place, servers, await TlsIdentity.open(folder, silentLogger, NEVER_MS))
      nodes.push(node)
      byId.set(id, node)
    }
  },
  /** Resolves when each node has had a lease. */
  start: (): Promise<void> =>
    inParallel(nodes, { concurrentMax: STARTING_MAX }, async (node) => {
      for (await node.start(); !isServed(node);) await sleep(LOOK_EVERY_MS)
    }),
  /** Keeps the light nodes from connecting. */
  hold: (): void => nodes.forEach((node) => node instanceof LightNode && held.add(node.id)),
  /** Lets them connect, some at a time. Resolves when each has had its shards and a lease. */
  release: (): Promise<void> =>
    inParallel(nodes, { concurrentMax: RELEASED_MAX }, async (node) => {
      for (held.delete(node.id); !isServed(node);) await sleep(4 * LOOK_EVERY_MS)
    }),
  /** Breaks all TCP connections of this process, and each new one, until it is called with false. */
  cut: (isOn: boolean): void => {
    isCut = isOn
    if (isOn) sockets.forEach(refuse)
  },
  /** Kills the first nodes of the first zone, and resolves once other nodes lead all that these have led. */
  kill: async (most: number): Promise<void> => {
    const dead = nodes.filter(({ zone }) => zone === ZONES[0]).slice(0, most)
    await Promise.all(dead.map((node) => node.die()))
    for (const [at, node] of dead.entries()) {
      const others = nodes.slice(at * ZONES.length + 1, (at + 1) * ZONES.length)
      while (!node.led.keys().every((shard) => others.some(({ led }) => led.has(shard)))) await sleep(LOOK_EVERY_MS)
    }
  },
  /** Whether each of these nodes is in this process, alive, and leads that shard. */
  leads: (routes: readonly (readonly [node: string, shard: string])[]): boolean[] =>
    routes.map(([id, shard]) => byId.get(id)?.isAlive === true && byId.get(id)?.led.has(shard) === true),
  lives: (isUnservedOnly: boolean): { readonly nodeId: string; readonly nodeEpoch: bigint }[] =>
    nodes
      .filter((node) => !isUnservedOnly || !isServed(node))
      .map(({ id, epoch }) => ({ nodeId: id, nodeEpoch: epoch })),
  counts: () => ({
    unserved: sum((node) => Number(!isServed(node))),
    lapses: sum(({ lapses }) => lapses),
    expired: sum(({ isExpired }) => Number(isExpired)),
    byServer: new Map(
      Array.from(
        Map.groupBy(nodes, ({ server }) => server),
        ([server, { length }]) => [server, length],
      ),
    ),
  }),
  /** Since the last call. */
  use: (): { readonly cpuMs: number; readonly loopMaxMs: number } => {
    const [{ user, system }, loopMaxMs] = [process.cpuUsage(cpu), delay.max / 1e6]
    cpu = process.cpuUsage()
    delay.reset()
    return { cpuMs: (user + system) / 1000, loopMaxMs }
  },
}

export type NodeCommands = typeof commands

export interface NodeCommand {
  readonly id: number
  readonly name: keyof NodeCommands
  readonly values: readonly unknown[]
}

limitConnects()
countBuffersAsHeap()
delay.enable()
for (const channel of ['net.client.socket', 'net.server.socket']) {
  subscribe(channel, (message) => {
    // Node documents this message.
    const { socket } = message as { readonly socket: Socket }
    sockets.add(socket.once('close', () => sockets.delete(socket)))
    // A client's socket is announced just before it connects.
    if (isCut) process.nextTick(refuse, socket)
  })
}
process.on('disconnect', () => process.exit())
process.on('message', ({ id, name, values }: NodeCommand) => {
  void Promise.try((): unknown => Reflect.apply(commands[name], undefined, values)).then((result) =>
    process.send?.({ id, result }),
  )
})
