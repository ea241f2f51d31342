import { isMeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { RegionVerdict } from './lease-watch.ts'

/** A region, and the counter of its last renewal. */
export interface Silence {
  readonly region: RegionId
  readonly counter: bigint
}

/**
 * Resolves if a server of `asked` confirms the silence.
 *
 * @throws MeridianError if none does; VERSION_MISMATCH if they are too old for it
 */
export type AskAboutSilence = (asked: RegionId, silence: Silence, signal: AbortSignal) => Promise<void>

interface Sight {
  readonly region: RegionId
  readonly record: { readonly counter: bigint }
  readonly verdict: RegionVerdict
}

/**
 * Whether this server has seen the same last renewal, and none since for half of the wait. Not for all of it: it looks less
 * often than the server that asks, and would delay each takeover.
 */
export const confirms = (sights: readonly Sight[], { region, counter }: Silence): boolean =>
  sights.some((each) => each.region === region && each.record.counter === counter && each.verdict !== 'renewing')

/**
 * Asks all other regions that renew, and goes by the first that confirms. If there is none that could, `own` decides alone.
 *
 * @returns the evidence in words; undefined if the takeover has to wait
 */
export async function secondRegion(
  ask: AskAboutSilence,
  own: RegionId,
  sights: readonly Sight[],
  silence: Silence,
  signal: AbortSignal,
): Promise<string | undefined> {
  const others = sights.filter(
    ({ region, verdict }) => verdict === 'renewing' && region !== own && region !== silence.region,
  )
  try {
    return await Promise.any(
      others.map(({ region }) => ask(region, silence, signal).then(() => `${region} confirms it`)),
    )
  } catch (error) {
    signal.throwIfAborted()
    if (!(error instanceof AggregateError) || !error.errors.every((each) => isMeridianError(each))) throw error
    return others.length === 0 ? 'there is no other region that could confirm it' : undefined
  }
}
