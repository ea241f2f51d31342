import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { isMeridianError } from '@meridian/topology'
import { splitHostPort } from '../host.ts'
import { checkPorts } from '../port-check.ts'
import type { PortUse } from '../ports.ts'
import { tcpOpen } from '../probes.ts'
import { found } from './finding.ts'
import type { Finding } from './finding.ts'

/** Whether this machine resolves the names. */
export async function nameFindings(hosts: ReadonlySet<string>): Promise<Finding[]> {
  const names = [...hosts].filter((host) => isIP(host) === 0)
  const failed = await Promise.all(
    names.map((name) =>
      lookup(name).then(
        () => [],
        () => [name],
      ),
    ),
  )
  const unknown = failed.flat()
  if (unknown.length > 0) {
    const advice = 'add them to the DNS or to /etc/hosts, or correct "address" in the topology file'
    return [found('names', 'failure', `do not resolve: ${unknown.join(', ')}`, advice)]
  }
  return [found('names', 'ok', names.length === 0 ? 'only addresses are used' : `${names.join(', ')} resolve`)]
}

/** Whether the region can listen, or listens already. */
export async function listenFindings(uses: readonly PortUse[]): Promise<Finding[]> {
  const check = 'listen'
  try {
    await checkPorts(uses)
    return [found(check, 'ok', `all ${uses.length} ports are free`)]
  } catch (error) {
    if (!isMeridianError(error)) throw error
    const taken = error.details['ports']?.split(',').map(Number) ?? []
    if (uses.every(({ port, isOptional }) => isOptional === true || taken.includes(port)))
      return [found(check, 'ok', `all ${taken.length} ports are in use: the region runs`)]
    const advice =
      error.code === 'PORT_IN_USE'
        ? 'end what uses them; if the region runs, see its log for the process that is missing'
        : 'correct "listen" in the topology file, and run: meridian region render'
    return [found(check, 'failure', error.message.replaceAll('\n', '; '), advice)]
  }
}

/** Whether connections open. @param whose what listens there @param addresses `host:port` */
export async function reachFinding(whose: string, addresses: readonly string[]): Promise<Finding> {
  const check = `to ${whose}`
  const opened = await Promise.all(
    addresses.map((address) => {
      const { host, port } = splitHostPort(address)
      return tcpOpen(host, port)
    }),
  )
  const closed = addresses.filter((_, at) => opened[at] === false)
  if (closed.length === 0) return found(check, 'ok', `all ${addresses.length} addresses answer`)
  const advice = 'if that should run by now, look whether a firewall keeps this machine out'
  return found(check, 'warning', `no connection to ${closed.join(', ')}`, advice)
}
