// Applies pg_hba.conf to a client of the proxy, as the database would if the client came directly.

import { lookup, lookupService } from 'node:dns/promises'
import { BlockList, isIP } from 'node:net'
import type { Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import { TLSSocket } from 'node:tls'
import { PROXY_DATABASE } from '@meridian/postgres/roles'
import type { AddressRule } from '@meridian/postgres/roles'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'

/** @throws SqlError unless the first rule that matches lets this user in with a password */
export async function checkAddress(socket: Socket, user: string, rules: readonly AddressRule[]): Promise<void> {
  // A client on the proxy's own machine has the proxy's address, which the database checks itself.
  if (socket.remoteAddress === socket.localAddress) return
  const client = (socket.remoteAddress ?? '').replace(/^::ffff:(?=.*\.)/, '')
  for (const rule of rules) {
    if (rule.needsTls === !(socket instanceof TLSSocket) || rule.roles?.includes(user) === false) continue
    if (!(await covers(rule, client))) continue
    if (rule.admits) return
    break
  }
  throw new SqlError(
    SQLSTATE.loginRefused,
    `pg_hba.conf does not admit user ${JSON.stringify(user)} from ${client} with a password`,
    `To admit it only through the proxies, add a line for the database ${PROXY_DATABASE} to pg_hba.conf in this region.`,
  )
}

async function covers({ address, prefix }: AddressRule, client: string): Promise<boolean> {
  if (isIP(address) !== 0) return isWithin(client, `${address}/${prefix ?? (isIP(address) === 4 ? 32 : 128)}`)
  if (address === 'all' || address === 'samehost') return address === 'all'
  if (address === 'samenet')
    return Object.values(networkInterfaces()).some((each) => each?.some(({ cidr }) => cidr && isWithin(client, cidr)))
  // The owner of an address chooses its reverse name, so that name has to lead back to it.
  const { hostname = '' } = await lookupService(client, 0).catch(() => ({ hostname: undefined }))
  const [name, wanted] = [hostname.toLowerCase(), address.toLowerCase()]
  if (wanted.startsWith('.') ? !name.endsWith(wanted) : name !== wanted) return false
  return (await lookup(name, { all: true }).catch(() => [])).some((each) => each.address === client)
}

function isWithin(client: string, cidr: string): boolean {
  const [network = '', prefix] = cidr.split('/')
  if (isIP(network) !== isIP(client)) return false
  const [list, family] = [new BlockList(), isIP(client) === 4 ? 'ipv4' : 'ipv6'] as const
  list.addSubnet(network, Number(prefix), family)
  return list.check(client, family)
}
