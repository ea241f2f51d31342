import type { CommandContext } from '@meridian/cli'
import { withDatabase } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { codeOf, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { untilKnown } from '../../wait-until.ts'
import { addressOf } from './proxies.ts'
import type { RegionProxy } from './proxies.ts'

/** How long a statement outside the measured load is tried. */
const TRY_MS_MAX = 60_000
/** SQLSTATE classes that another try does not fix: data, login, database, and syntax or rights. */
const LASTING = /^(22|28|3D|42)/

/**
 * Runs `work` in the database that owns the tenant, through the proxies in turn. It must be safe to repeat.
 *
 * @throws MeridianError
 */
export function atOwner<T>(
  { clock, signal }: CommandContext,
  proxies: readonly RegionProxy[],
  tenant: string | undefined,
  work: (db: Database) => Promise<T>,
): Promise<T> {
  let tries = 0
  const attempt = async (): Promise<T> => {
    const proxy = proxies[tries++ % proxies.length]
    if (proxy === undefined) throw new Error('assertion: no proxies')
    return withDatabase(addressOf(proxy, tenant), work, { statementTimeoutMs: TRY_MS_MAX }).catch((cause: unknown) => {
      if (isMeridianError(cause)) throw cause
      const code = LASTING.test(String(codeOf(cause))) ? 'CONFIG_INVALID' : 'UNAVAILABLE'
      throw new MeridianError(
        code,
        `${tenant === undefined ? proxy.keyspace : `tenant ${tenant}`}, through the proxy of ${proxy.region}: ${messageOf(cause)}`,
        {
          cause,
        },
      )
    })
  }
  return untilKnown(clock, signal, attempt, TRY_MS_MAX)
}
