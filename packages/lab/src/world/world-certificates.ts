import { join } from 'node:path'

import type { Topology } from '@meridian/deploy'
import { accessNames, initCerts, issueCerts, issueClient, LOOPBACK_HOSTS } from '@meridian/deploy/certs'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { FIRST_OPERATOR } from '@meridian/topology'

/** A world on one machine gets new certificates at each start, so they last as long as anybody lets it run. */
const LIFE_MS = 365 * 24 * 3_600_000

/** `tls.folder` of a world whose certificates are below `dir`. */
export const certificatesIn = (dir: string): string => join(dir, 'issued', '{process}')

/** Issues the certificate of a world's databases. As a client of the control plane, it has no role. */
export async function issueForDatabases(
  dir: string,
  topology: Topology,
  region: string,
  folder: string,
): Promise<void> {
  const subject = { region, name: 'postgres', hosts: LOOPBACK_HOSTS }
  await issueClient(dir, topology, subject, { nowMs: Date.now(), lifeMs: LIFE_MS }, folder)
}

/**
 * Issues a certificate for each process of a world, and one for clients on this machine. Undefined if the world does not use
 * TLS.
 */
export async function worldCertificates(dir: string, topology: Topology): Promise<TlsIdentity | undefined> {
  const [region] = topology.regions
  if (topology.tls === undefined || region === undefined) return undefined
  const life = { nowMs: Date.now(), lifeMs: LIFE_MS }
  const folderOf = (name: string): string => join(dir, 'issued', name)
  await initCerts(dir, topology, life.nowMs)
  // Benchmarks and checkers also look into every etcd, and `meridian router` answers clients on this machine.
  const etcds = topology.regions.flatMap(({ id }) => accessNames(topology.name, id, 'server'))
  const local = { region: region.id, name: FIRST_OPERATOR, hosts: [...new Set([...LOOPBACK_HOSTS, ...etcds])] }
  const [{ folder }] = await Promise.all([
    issueClient(dir, topology, local, life, folderOf('local')),
    issueCerts(dir, topology, undefined, life, (_, name) => folderOf(name)),
  ])
  return TlsIdentity.open(folder, silentLogger)
}
