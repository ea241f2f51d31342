// Decides which machine of the cluster `meridian join` sets up: the first host of a new region, a further host (h2, h3, ...) of
// an existing one, a witness (a region that only votes), or a machine that the token names. It goes by the options, by the
// token's grant (what its holder may become), and by the topology, which lists the cluster's regions and machines.
import { regionOf, siteName } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import type { Grant } from '@meridian/deploy/certs'
import { MeridianError, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'

/** A machine of the cluster, and how the others reach it. */
export interface MachineAddress {
  readonly region: RegionId
  /** Its name within the region, such as `h1`. A witness has none. */
  readonly host?: string | undefined
  readonly address: string
}

/**
 * The machine that joins. Its address is undefined unless `--address` or an earlier run gives one. The caller then detects it.
 */
interface Joiner extends Pick<MachineAddress, 'region' | 'host'> {
  readonly address: string | undefined
  readonly witness: boolean
}

/** The options of `meridian join` that say what the machine is to become. */
export interface Wishes {
  readonly region: RegionId | undefined
  readonly address?: string | undefined
  readonly witness?: boolean | undefined
  readonly database?: string | undefined
}

/**
 * Returns the machine that this one becomes.
 *
 * @param before the region, name and address that an earlier `init` or `join` has stored on this machine
 * @param grant undefined if this machine has used the token already. The kind `region` admits a new region or a witness,
 *   `witness` only a witness, `host` a further host of `grant.region`, and `machine` one that the topology lists already.
 * @throws MeridianError INVALID_ARGUMENT if the wishes contradict these
 */
export function joinerOf(
  topology: Topology,
  wishes: Wishes,
  before: MachineAddress | undefined,
  grant: Grant | undefined,
): Joiner {
  const granted = grant !== undefined && 'region' in grant ? regionId(grant.region) : undefined
  const region = wishes.region ?? before?.region ?? granted ?? misused('name the new region with --region')
  if (before !== undefined && (region !== before.region || (wishes.address ?? before.address) !== before.address))
    misused(
      `this machine is in ${before.region} at ${before.address} already. To undo that, run "meridian machine reset"`,
    )
  if (granted !== undefined && granted !== region) misused(`this token is for the region ${granted}`)
  const known = topology.regions.find(({ id }) => id === region)
  if (known !== undefined && before === undefined && granted === undefined)
    misused(
      `the cluster has a region ${region}. For a further host of it, make a token with: meridian token --host-of ${region}`,
    )
  // The topology decides for a region that it has. Otherwise `--witness` does, or an earlier run: a witness has no host name.
  const witness = known?.witness ?? (before === undefined ? wishes.witness === true : before.host === undefined)
  if (!witness && wishes.witness === true) misused(`this machine is no witness of ${region}: leave out --witness`)
  if (grant?.kind === 'witness' && !witness)
    misused('this token is for a witness: add --witness, or make another with: meridian token')
  if (witness && wishes.database !== undefined) misused('a witness has no database: leave out --database')
  if (known === undefined && !witness && wishes.database === undefined)
    misused('a new region needs --database URL, or --witness')
  if (before !== undefined) return { region, host: before.host, address: before.address, witness }
  if (grant?.kind === 'machine') return { region, host: grant.host, address: wishes.address, witness }
  // A new host gets the first free name.
  let n = 1
  while (known?.hosts.some(({ name }) => name === `h${n}`) === true) n++
  return { region, host: witness ? undefined : `h${n}`, address: wishes.address, witness }
}

/** Returns the site (data center) of the region that `--beside` names. @throws MeridianError REGION_UNKNOWN, INVALID_ARGUMENT */
export function siteBeside(topology: Topology, region: RegionId, beside: RegionId | undefined): string | undefined {
  if (beside === undefined) return undefined
  if (beside === region)
    misused(`a region cannot be beside itself: give the new one its own name, such as --region ${region}-2`)
  const site = siteName(regionOf(topology, beside))
  const known = topology.regions.find(({ id }) => id === region)
  if (known !== undefined && siteName(known) !== site)
    misused(`${region} has joined already, and is not at the site of ${beside}: leave out --beside`)
  return site
}

function misused(message: string): never {
  throw new MeridianError('INVALID_ARGUMENT', message)
}
