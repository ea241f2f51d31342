import { randomInt } from 'node:crypto'
import { createServer } from 'node:net'
import type { ListenOptions } from 'node:net'
import { waitFor } from './wait-for.ts'

// All ports are below the range that systems use for outgoing connections (Linux: 32768 and above). So no client socket can take
// one between our check and the server's bind.
//
// A process claims what it hands out, until it ends. So no two processes of the tests get the same port, whatever runs side by
// side, and a server that stops can start again on its port.

/** A world uses up to 4,600 ports above its base: the highest are those of the monitoring of nodes. */
const WORLD_PORTS = 4_600
const BLOCKS = { first: 15_000, size: 5_100, count: 3 }
/** A region server has its HTTP API 3,000 ports higher. Those stay free too, above 10080, which `fetch` refuses. */
const SINGLE = { min: 7_100, max: 10_000 }
/** The stored clusters of earlier releases cannot change theirs: from 9,000, and for their links from 11,000, where HTTP APIs would be. */
const STORED = { min: 8_000, max: 9_300 }
/** Between single ports there would soon be no room for a range. */
const RANGES = { min: 13_000, max: BLOCKS.first }
const ATTEMPTS_MAX = 500
const BLOCK_WAIT_MS = 600_000
const STARTS_MAX = 5

/** A TCP port of 127.0.0.1 that nobody listens on now, and that no running process of the tests has been given. */
export function freePort(): Promise<number> {
  return drawPort(SINGLE.min, SINGLE.max)
}

/** `count` different free ports. */
export async function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, () => freePort()))
}

/** The first of `count` consecutive free ports. */
export function freePortRange(count: number): Promise<number> {
  return drawPort(RANGES.min, RANGES.max, count)
}

let block: Promise<number> | undefined

/** A free port with room above it for a whole world, in a block of this process. If others have all blocks, it waits for one. */
export async function freeBasePort(): Promise<number> {
  block ??= waitFor('a block of ports for a cluster', claimBlock, { timeoutMs: BLOCK_WAIT_MS, everyMs: 500 })
  const first = await block
  return drawPort(first, first + BLOCKS.size - WORLD_PORTS)
}

async function claimBlock(): Promise<number | undefined> {
  for (let at = 0; at < BLOCKS.count; at++) if (await claim(`block-${at}`)) return BLOCKS.first + at * BLOCKS.size
  return undefined
}

async function drawPort(min: number, max: number, count = 1): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const first = randomInt(min, max - count + 1)
    let taken = 0
    while (taken < count && (await take(first + taken))) taken++
    if (taken === count) return first
  }
  throw new Error(`no free port between ${min} and ${max} in ${ATTEMPTS_MAX} draws`)
}

async function take(port: number): Promise<boolean> {
  if (port >= STORED.min && port < STORED.max) return false
  return (await claim(`port-${port}`)) && listens({ port, host: '127.0.0.1' }, 'close')
}

/** Linux gives the name of an abstract socket to one process, and takes it back however that ends. */
const claim = (name: string): Promise<boolean> => listens({ path: `\0meridian-test-${name}` }, 'keep')

function listens(where: ListenOptions, then: 'close' | 'keep'): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().unref()
    server.once('error', () => resolve(false))
    server.listen({ ...where, exclusive: true }, () =>
      then === 'keep' ? resolve(true) : server.close(() => resolve(true)),
    )
  })
}

/** Runs `start` again, with other ports, when another process took one of them first. */
export async function onFreePorts<T>(start: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await start()
    } catch (error) {
      const isTaken = error instanceof Error && 'code' in error && error.code === 'PORT_IN_USE'
      if (attempt >= STARTS_MAX || !isTaken) throw error
    }
  }
}
