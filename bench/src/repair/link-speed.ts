import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { pipeline } from 'node:stream/promises'
import type { Clock } from '@meridian/loop'

const MEGABYTES = 1000

/** What one TCP connection carries on loopback, the link between the nodes of a region on one machine. MB/s. */
export async function loopbackSpeed(clock: Clock): Promise<number> {
  await using server = createServer((socket) => socket.on('error', () => {}).resume())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').resume()
  const beganMs = clock.nowMs()
  await Promise.all([once(socket, 'close'), pipeline(Array<Buffer>(MEGABYTES).fill(Buffer.alloc(1e6)), socket)])
  return (1000 * MEGABYTES) / (clock.nowMs() - beganMs)
}
