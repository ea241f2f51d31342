import type { Server, Socket } from 'node:net'

import { comesFrom } from './caller-region.ts'
import { listen } from './listen.ts'
import type { Destination } from './preamble.ts'
import { routeTo } from './routes.ts'
import type { Routes } from './routes.ts'
import { splice } from './splice.ts'

/**
 * A plain listener in the source region that forwards connections over the link to one target. For clients without
 * proxy support: the gateways of nats-server.
 *
 * @param gatewayOnly Accept only the gateway of the source region. nats-server tells its peers the addresses in
 * its configuration. On one machine a third region could use them and bypass the cuts and delays of its own links.
 */
export async function listenForward(
  port: number,
  routes: Routes,
  to: Destination,
  gatewayOnly: boolean,
): Promise<Server> {
  return listen(
    port,
    `forward from ${routes.source} to ${to.host}:${to.port}`,
    (socket) => void pass(socket, routes, to, gatewayOnly),
  )
}

async function pass(socket: Socket, routes: Routes, to: Destination, gatewayOnly: boolean): Promise<void> {
  const route = routeTo(routes, to)
  if (route.kind !== 'tunnel') {
    socket.destroy()
    return
  }
  try {
    if (gatewayOnly && !comesFrom(routes.source, socket)) socket.destroy()
    else splice(socket, await route.open())
  } catch {
    // A cut link refuses connections. This listener has already accepted, so it can only close.
    socket.destroy()
  }
}
