import { ChannelPool, isRunning } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import type { GlobalOptions } from '../program/global-options.ts'
import type { CommandContext } from '../program/program.ts'
import { knownServers } from './known-servers.ts'
import { findPlaces } from './place.ts'
import type { Place } from './place.ts'

/** A server that needs longer is passed over, ms. */
const ANSWER_MS_MAX = 3000

/**
 * As `findPlaces`, but a named server that answers comes first. If none does, those of another region that the context remembers
 * stand in for them.
 */
export async function reachablePlaces(context: CommandContext): Promise<readonly [Place, ...Place[]]> {
  const { options, terminal } = context
  const places = await findPlaces(options)
  const [home] = places
  const { servers: named } = options
  const others = [...(await knownServers(options))]
    .toSorted(([a], [b]) => Number(b === options.region) - Number(a === options.region))
    .flatMap(([region, servers]) =>
      servers.flatMap((server) => (named.includes(server) ? [] : { region, server, servers })),
    )
  if (named.length + others.length <= 1) return places
  const first = await firstRunning(context, home, named)
  if (first !== undefined) return [{ ...home, servers: [...new Set([first, ...named])] }]
  const running = await firstRunning(
    context,
    home,
    others.map(({ server }) => server),
  )
  const other = others.find(({ server }) => server === running)
  if (other === undefined) return places
  terminal.note(`no answer from ${namedText(options)}; asking ${other.region} instead`)
  const servers = [...new Set([other.server, ...other.servers])]
  // The NATS servers of the context are those of the silent region.
  return [{ ...home, label: options.region ?? other.region, servers, nats: [] }]
}

/** In a local cluster, the first region that answers, unless the user has chosen one. Otherwise the first place. */
export async function livingPlace(context: CommandContext, places: readonly [Place, ...Place[]]): Promise<Place> {
  const { options, terminal } = context
  const [home] = places
  if (places.length === 1 || options.region !== undefined) return home
  for (const place of places) {
    if ((await firstRunning(context, place, place.servers)) === undefined) continue
    if (place !== home) terminal.note(`no answer from ${home.label}; asking ${place.label} instead`)
    return place
  }
  return home
}

async function firstRunning(
  { options, signal }: CommandContext,
  { dialling }: Place,
  servers: readonly string[],
): Promise<string | undefined> {
  await using pool = new ChannelPool(dialling)
  const answers = servers.map((server) => isRunning(pool.channel(server), Math.min(options.timeoutMs, ANSWER_MS_MAX)))
  for (const [at, answer] of answers.entries()) if (await answer) return servers[at]
  signal.throwIfAborted()
  return undefined
}

const namedText = ({ context, servers }: GlobalOptions): string =>
  `${servers.join(', ')}${context === undefined ? '' : ` (context ${context})`}`

/** The servers that the user named give no answer. That says nothing about the region of --region: they may be of another. */
export function unreached(options: GlobalOptions, cause: MeridianError): MeridianError {
  const { context, region } = options
  const effect = region === undefined ? 'the other regions were not asked' : `it is not known how ${region} is`
  const line = `meridian ${context === undefined ? '' : `--context ${context} `}--server HOST:PORT`
  const message = `${cause.message}. Only ${namedText(options)} was tried, so ${effect}. Name a server of ${region ?? 'another region'} with "${line}"`
  return new MeridianError(cause.code, message, { cause })
}

export const isNoAnswer = ({ code }: MeridianError): boolean => code === 'UNAVAILABLE' || code === 'OUTCOME_UNKNOWN'
