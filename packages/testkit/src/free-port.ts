import { randomInt } from 'node:crypto'
import { createServer } from 'node:net'

// Below the range that systems use for outgoing connections (Linux: 32768 and above). So no client socket can take the
// port between our check and the server's bind. Two lanes of tests run side by side, each with its own half: a
// server that one of them stops and starts again must find its port free.
const PORT_COUNT = 8_500
const PORT_MIN = 15_000 + Number(process.env['MERIDIAN_TEST_PORT_HALF'] ?? 0) * PORT_COUNT
const PORT_MAX = PORT_MIN + PORT_COUNT
const ATTEMPTS_MAX = 500

const given = new Set<number>()

/**
 * A TCP port of 127.0.0.1 that nobody listens on now and that this process has not returned before. Two processes
 * may choose from the same ports at random, so a collision is unlikely but possible. A port stays reserved after its
 * server stops, so the server can start on it again.
 */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = randomInt(PORT_MIN, PORT_MAX)
    if (given.has(port)) continue
    given.add(port)
    if (await canListen(port)) return port
  }
  throw new Error(`no free port between ${PORT_MIN} and ${PORT_MAX} in ${ATTEMPTS_MAX} draws`)
}

/** `count` different free ports. */
export async function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, () => freePort()))
}

/** A world uses up to 4,600 ports above its base: the highest are those of the monitoring of nodes. */
const BASE_PORT_MAX = PORT_MAX - 4_600
const STARTS_MAX = 5

/** A free port with room above it for a whole world. */
export async function freeBasePort(): Promise<number> {
  for (;;) {
    const port = await freePort()
    if (port <= BASE_PORT_MAX) return port
  }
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

function canListen(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => {
      resolve(false)
    })
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => {
      server.close(() => {
        resolve(true)
      })
    })
  })
}
