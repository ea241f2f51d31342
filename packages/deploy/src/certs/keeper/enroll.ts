import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Topology } from '../../topology.ts'
import { ROOTS } from '../authorities.ts'
import { invalid } from '../credential-files.ts'
import { placeOf } from './entitlements.ts'
import { foundCluster, refoundCluster } from './first-machine.ts'
import { redeemToken } from './joiner.ts'
import { certsOf, nameOf } from './roster.ts'
import type { MachineId } from './roster.ts'

/**
 * Enrolls a machine of a cluster that exists, and returns its name. Without a token it becomes the first machine.
 *
 * @throws MeridianError REGION_UNKNOWN, CONFIG_INVALID, or as `redeemToken`
 */
export async function enrollMachine(
  state: string,
  topology: Topology,
  machine: MachineId,
  { token, newRoot }: { readonly token: string | undefined; readonly newRoot: boolean },
  signal?: AbortSignal,
): Promise<string> {
  const { witness } = placeOf(topology, nameOf(machine)).region
  if (topology.tls === undefined) throw invalid('the cluster uses plain text: it has no certificates')
  if (token !== undefined) await redeemToken(state, token, { ...machine, witness }, signal)
  else if (newRoot) await refoundCluster(state, topology, machine)
  else if (existsSync(join(certsOf(state), `${ROOTS.current}.key`))) await foundCluster(state, topology, machine)
  else {
    // A new root would cut this machine off from the others.
    throw invalid(`${certsOf(state)} has no root.key: give --token, or bring the folder of "meridian certs init" there`)
  }
  return nameOf(machine)
}
