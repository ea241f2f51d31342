import { randomBytes } from 'node:crypto'
import { ConnectedClient } from '@meridian/client'
import type { ClientObserver } from '@meridian/client'
import { silentLogger } from '@meridian/loop'
import { isMeridianError, MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { persistently } from '../change/following.ts'
import { debugLog } from '../program/debug-log.ts'
import type { GlobalOptions } from '../program/global-options.ts'
import type { CommandContext } from '../program/program.ts'
import { rememberServers } from './known-servers.ts'
import { placeFor } from './place.ts'
import type { Place } from './place.ts'
import { isNoAnswer, livingPlace, reachablePlaces, unreached } from './reachable-places.ts'

/** How long a command that can work without the map of other regions waits for it, ms. */
const PATIENCE_MS = 2000

export interface ConnectOptions {
  /**
   * - `nothing`: only calls to servers of the own region.
   * - `regions`: calls that a server may forward to another region. Waits shortly for the map, then goes on without it.
   * - `map`: keys are routed, so the global map is required; that of an unreachable region may be missing.
   */
  readonly need: 'nothing' | 'regions' | 'map'
  /** Follow changes of the map instead of listing it once. */
  readonly follow?: boolean
  /** Unless the user chose a region, work from another region than this one: it may be lost. */
  readonly awayFrom?: RegionId
  readonly observe?: ClientObserver
}

/** A client at a place. */
export class Connection implements AsyncDisposable {
  readonly place: Place
  readonly client: ConnectedClient
  readonly #options: GlobalOptions

  constructor(place: Place, client: ConnectedClient, options: GlobalOptions) {
    this.#options = options
    this.place = place
    this.client = client
  }

  /** Waits for the global map. False if it did not arrive in time; rejects with the signal's reason. */
  hasMap(withinMs: number, signal: AbortSignal): Promise<boolean> {
    return this.client.hasMap(withinMs, signal)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await rememberServers(this.#options, [...this.client.router.map.global.regions.values()])
    await this.client.close()
  }
}

/** Connects a client as the options of the command say. */
export async function connect(context: CommandContext, options: ConnectOptions): Promise<Connection> {
  return connectAt(context, placeFor(await reachablePlaces(context), context.options, options.awayFrom), options)
}

/** As {@link connect}, for a command that is needed in an outage, and that every region answers alike. */
export async function connectAnywhere(context: CommandContext, options: ConnectOptions): Promise<Connection> {
  return connectAt(context, await livingPlace(context, await reachablePlaces(context)), options)
}

/** @throws MeridianError UNAVAILABLE when a required map did not arrive in time; as `checkedPlace` */
export async function connectAt(context: CommandContext, place: Place, options: ConnectOptions): Promise<Connection> {
  return open(context, await checkedPlace(context, place), options)
}

/**
 * Servers that the user named need not be of the region that the user named. Then they only tell where that region is.
 *
 * @throws MeridianError UNAVAILABLE, REGION_UNKNOWN
 */
async function checkedPlace(context: CommandContext, place: Place): Promise<Place> {
  const { region } = place
  if (context.options.servers.length === 0 || region === undefined) return place
  await using asked = await open(context, place, { need: 'nothing' })
  const { control, router } = asked.client
  const own = await persistently(context, () =>
    control.status(undefined, { timeoutMs: context.options.timeoutMs, signal: context.signal }),
  ).catch((error: unknown) => {
    // Who may only read the map goes by its addresses.
    if (isMeridianError(error, 'FORBIDDEN')) return undefined
    throw isMeridianError(error) && isNoAnswer(error) ? unreached(context.options, error) : error
  })
  if (own?.region === region) {
    if (place.servers.length === 1) return place
    // A call that fails here must not go on to a named server of another region.
    await arrival(context, asked, 'regions')
    const others = [...router.map.global.regions.values()].flatMap((each) =>
      each.region === region ? [] : each.servers,
    )
    return { ...place, servers: place.servers.filter((server) => !others.includes(server)) }
  }
  await arrival(context, asked, 'global')
  const { regions } = router.map.global
  const servers = regions.get(region)?.servers
  if (servers !== undefined) return { ...place, servers }
  const known = [...regions.keys()].toSorted().join(', ')
  throw new MeridianError('REGION_UNKNOWN', `there is no region ${region}; the regions are: ${known}`)
}

async function open(context: CommandContext, place: Place, options: ConnectOptions): Promise<Connection> {
  const log = context.options.debug ? debugLog((line) => context.terminal.note(line)) : silentLogger
  const { observe } = options
  const client = await ConnectedClient.open({
    servers: place.servers,
    ...(place.region === undefined ? {} : { region: place.region }),
    nats: options.follow === true ? place.nats : [],
    dialling: { ...place.dialling, reason: context.options.reason },
    name: `cli-${randomBytes(4).toString('hex')}`,
    clock: context.clock,
    log,
    ...(observe === undefined ? {} : { observe }),
  })
  const connection = new Connection(place, client, context.options)
  try {
    await arrival(context, connection, options.need)
    return connection
  } catch (error) {
    await connection[Symbol.asyncDispose]()
    throw error
  }
}

/** @param need `global`: the global map is required, and no other is waited for */
async function arrival(
  context: CommandContext,
  connection: Connection,
  need: ConnectOptions['need'] | 'global',
): Promise<void> {
  const { signal, options } = context
  const { client } = connection
  const patienceMs = Math.min(options.timeoutMs, PATIENCE_MS)
  if (need === 'regions') await client.hasMap(patienceMs, signal)
  else if (need !== 'nothing') await client.requireMap(options.timeoutMs, signal)
  if (need === 'map' && !(await client.hasRegions(patienceMs, signal)))
    context.terminal.note(`continuing without the map of a region: ${client.lastFailure ?? 'no answer'}`)
}
