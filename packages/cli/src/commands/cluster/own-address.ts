import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { NetworkInterfaceInfo } from 'node:os'
import { isLoopback, MeridianError } from '@meridian/topology'

/** Any port does: no packet is sent. */
const SOME_PORT = 9

const interfaceAddresses = (): Pick<NetworkInterfaceInfo, 'address' | 'family' | 'internal'>[] =>
  Object.values(networkInterfaces()).flatMap((each) => each ?? [])

/**
 * The address from which this machine reaches `peer`, or else its only one. Never loopback.
 *
 * @throws MeridianError INVALID_ARGUMENT if it cannot tell
 */
export async function ownAddress(peer: string, interfaces = interfaceAddresses()): Promise<string> {
  const routed = await sourceTowards(peer).catch(() => undefined)
  if (routed !== undefined && !isLoopback(routed)) return routed
  const all = interfaces.flatMap(({ address, family, internal }) => (family === 'IPv4' && !internal ? address : []))
  const [only] = all
  if (only !== undefined && all.length === 1) return only
  const has = all.length === 0 ? 'only loopback' : all.join(', ')
  throw new MeridianError('INVALID_ARGUMENT', `say with --address how other machines reach this one. It has ${has}`)
}

async function sourceTowards(peer: string): Promise<string> {
  const { address, family } = await lookup(peer)
  await using socket = createSocket(family === 6 ? 'udp6' : 'udp4')
  socket.connect(SOME_PORT, address)
  await once(socket, 'connect')
  return socket.address().address
}

/** A name, or the address of a NAT, is on no interface. The machine then listens on all. */
export function listenAddress(address: string, interfaces = interfaceAddresses()): string {
  if (address === 'localhost') return '127.0.0.1'
  if (isLoopback(address) || interfaces.some((each) => each.address === address)) return address
  return isIPv6(address) ? '::' : '0.0.0.0'
}
