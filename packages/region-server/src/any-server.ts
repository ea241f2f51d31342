import { MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'

/**
 * Asks all servers of a region at once, where there is no time to wait for a dead one. Returns the first answer.
 *
 * @throws the error of one server if none answered
 */
export async function anyServer<Answer>(
  region: RegionId,
  servers: readonly string[],
  ask: (address: string) => Promise<Answer>,
): Promise<Answer> {
  if (servers.length === 0) throw new MeridianError('UNAVAILABLE', `no server of ${region} is known`)
  try {
    return await Promise.any(servers.map(ask))
  } catch (error) {
    throw error instanceof AggregateError ? error.errors[0] : error
  }
}
