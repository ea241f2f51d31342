import { LedgerServiceDefinition } from '@meridian/protocol'
import type { GetConsumersRequest, GetConsumersResponse } from '@meridian/protocol'
import { isMeridianError, MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { Connection } from '../../connection/connection.ts'
import type { CommandContext } from '../../program/program.ts'

/** A region that needs longer counts as silent, ms. */
const ANSWER_MS_MAX = 2000

/** What the controller of a region knows of its routers and data nodes, or why it gave no answer. */
export interface RegionConsumers {
  readonly region: RegionId
  readonly answer: GetConsumersResponse | { readonly error: string }
}

/** @throws MeridianError UNAVAILABLE if the regions are not known, REGION_UNKNOWN, RANGE_UNKNOWN */
export async function askConsumers(
  { options, signal }: CommandContext,
  { client, place }: Connection,
  everywhere: boolean,
  request: GetConsumersRequest,
): Promise<readonly RegionConsumers[]> {
  const { regions } = client.router.map.global
  if (regions.size === 0)
    throw new MeridianError('UNAVAILABLE', `the regions are not known: no map arrived from ${place.label}`)
  const asked = [...regions.keys()].filter((region) => everywhere || region === options.region).toSorted()
  if (asked.length === 0) throw new MeridianError('REGION_UNKNOWN', `region ${place.label} has not joined`)
  const call = { timeoutMs: Math.min(options.timeoutMs, ANSWER_MS_MAX), signal }
  return Promise.all(
    asked.map(async (region) => {
      try {
        return { region, answer: await client.calls.of(LedgerServiceDefinition, call, region).getConsumers(request) }
      } catch (error) {
        signal.throwIfAborted()
        if (!isMeridianError(error) || error.code === 'RANGE_UNKNOWN') throw error
        return { region, answer: { error: `${error.code}: ${error.message}` } }
      }
    }),
  )
}
