import type { CallOptions, MeridianClient } from '@meridian/client'
import { isMeridianError, MeridianError, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { connectAt } from '../connection/connection.ts'
import type { Connection } from '../connection/connection.ts'
import type { GlobalOptions } from '../program/global-options.ts'
import type { CommandContext } from '../program/program.ts'
import { isNoAnswer, reachablePlaces, unreached } from '../connection/reachable-places.ts'

/** A region that needs longer gives no answer, ms. */
const ANSWER_MS_MAX = 5000

export interface AskedRegion {
  readonly region: string
  readonly displayName: string
  /** @throws MeridianError when the region gives no answer, or is not known */
  ask<T>(call: (client: MeridianClient, from: RegionId | undefined, options: CallOptions) => Promise<T>): Promise<T>
}

/**
 * For commands that ask all regions, or the one of --region. Servers that the user named tell which regions there are.
 *
 * @param connections gets what has to be closed
 * @returns lists the regions as they are known at that time; throws REGION_UNKNOWN
 */
export async function regionsToAsk(
  context: CommandContext,
  connections: AsyncDisposableStack,
): Promise<() => Promise<readonly AskedRegion[]>> {
  const { options, signal } = context
  const call = { timeoutMs: Math.min(options.timeoutMs, ANSWER_MS_MAX), signal }
  const [home, ...others] = await reachablePlaces(context)
  if (options.servers.length > 0) {
    const named = connections.use(await connectAt(context, { ...home, region: undefined }, { need: 'nothing' }))
    return () => knownTo(named, options, call)
  }
  const regions: AskedRegion[] = []
  for (const place of options.region === undefined ? [home, ...others] : [home]) {
    const { client } = connections.use(await connectAt(context, place, { need: 'nothing' }))
    regions.push({ region: place.label, displayName: place.displayName, ask: (send) => send(client, undefined, call) })
  }
  return () => Promise.resolve(regions)
}

/** The region of the named servers comes first. */
async function knownTo(
  named: Connection,
  options: GlobalOptions,
  call: Required<CallOptions>,
): Promise<readonly AskedRegion[]> {
  const { client, place } = named
  const { region: wanted } = options
  let own: RegionId
  try {
    own = regionId((await client.control.status(undefined, call)).region)
  } catch (error) {
    call.signal.throwIfAborted()
    if (!isMeridianError(error)) throw error
    return [unknown(place.servers.join(', '), isNoAnswer(error) ? unreached(options, error) : error)]
  }
  const { regions } = client.router.map.global
  const asked = (region: RegionId): AskedRegion => ({
    region,
    displayName: regions.get(region)?.displayName ?? '',
    // The addresses that the user named are known to work from here.
    ask: (send) => send(client, region === own ? undefined : region, call),
  })
  if (wanted === own) return [asked(own)]
  if (!(await named.hasMap(call.timeoutMs, call.signal))) {
    const error = new MeridianError('UNAVAILABLE', `no map has arrived from ${own}, so other regions are not known`)
    return wanted === undefined
      ? [asked(own), unknown('other regions', error)]
      : [unknown(place.servers.join(', '), error)]
  }
  if (wanted === undefined) return [own, ...regions.keys().filter((region) => region !== own)].map(asked)
  if (regions.has(wanted)) return [asked(wanted)]
  const known = [...regions.keys()].toSorted().join(', ')
  throw new MeridianError('REGION_UNKNOWN', `there is no region ${wanted}; the regions are: ${known}`)
}

const unknown = (region: string, error: MeridianError): AskedRegion => ({
  region,
  displayName: '',
  ask: () => Promise.reject(error),
})
