import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import type { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import type { StartedFault } from '@meridian/drill/faults/fault'
import { isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import type { Faults } from './faults.ts'
import { doorPath } from './orders.ts'
import type { Answer, Order, Results } from './orders.ts'

/**
 * Takes orders on a Unix socket in the data folder. The caller has locked that folder, and only its user can enter it. A
 * lab whose folder cannot have a socket runs without one.
 */
export async function openDoor(
  dataDir: string,
  faults: Faults,
  note: (text: string) => void,
): Promise<AsyncDisposable> {
  const stack = new AsyncDisposableStack()
  const { path } = stack.use(doorPath(dataDir))
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
    serve(socket, faults, () => server.listening).catch((error: unknown) => note(messageOf(error)))
  })
  try {
    await rm(path, { force: true })
    await once(server.listen(path), 'listening')
    stack.defer(async () => {
      server.close()
      for (const socket of sockets) socket.destroy()
      await once(server, 'close')
    })
  } catch (error) {
    note(`meridian lab and drills cannot reach this lab: ${messageOf(error)}`)
  }
  return stack
}

async function serve(socket: Socket, faults: Faults, isOpen: () => boolean): Promise<void> {
  const held: StartedFault[] = []
  const endHeld = (): Promise<unknown> => Promise.all(held.map((each) => each.end(new AbortController().signal)))
  const obey = async (order: Order): Promise<Results[Order['do']]> => {
    switch (order.do) {
      case 'begin': {
        const started = await faults.begin(order.fault, order.forMs)
        if (order.held) held.push(started)
        const { hit, note, proof } = started
        return { hit, note, ...(proof !== undefined && { proof }) }
      }
      case 'promote':
        return faults.promote(order.promotion)
      case 'end':
        return endHeld().then(() => ({}))
      case 'heal':
        return { healed: await faults.heal(order.link) }
      case 'start':
        return { started: await faults.start(order.processes) }
      case 'status':
        return faults.status()
      default:
        throw new MeridianError(
          'INVALID_ARGUMENT',
          'the lab does not know this order; start it again with this version',
        )
    }
  }
  const answer = async (line: string): Promise<Answer> => {
    try {
      return { result: await obey(JSON.parse(line) as Order) }
    } catch (error) {
      return { error: { code: isMeridianError(error) ? error.code : 'INTERNAL', message: messageOf(error) } }
    }
  }
  let last = Promise.resolve()
  // An error is followed by `close`.
  socket.on('error', () => {})
  createInterface({ input: socket })
    .on('error', () => {})
    .on('line', (line) => {
      last = last.then(async () => void socket.write(`${JSON.stringify(await answer(line))}\n`))
    })
  await new Promise((resolve) => socket.once('close', resolve))
  await last
  if (isOpen()) await endHeld()
}
