import { EVERY_KEY, messageOf } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { value } from '../db/connection.ts'
import { common, holds, union } from '../db/key-sets.ts'
import type { Peer } from '../stored/peers.ts'
import { ownedRanges } from './owner-calls.ts'
import type { CheckOptions } from './transaction-check.ts'

// Finds the tenant of a row to which a new global row refers, for a transaction whose database lacks that row. The transaction
// then goes to the tenant's owner: see `stored/global/tenant-parents-sql.ts`.

/** A search is repeated for this long while all databases answer, and some tenant has no owner, as during a move. */
const ATTEMPTS_MS = 3_000
const RETRY_MS = 200

/** An empty object means that the row exists nowhere. With `reason`, that is not known. */
export interface FoundParent {
  readonly tenant?: string
  readonly reason?: string
}

/** @param question the JSON of `meridian.ask_for_parent` */
export async function findParent(
  question: string,
  { peers, clock, signal, at }: Pick<CheckOptions, 'peers' | 'clock' | 'signal' | 'at'>,
): Promise<FoundParent> {
  const places: [string, Peer | undefined][] = [['this database', undefined], ...peers]
  for (const endMs = clock.nowMs() + ATTEMPTS_MS; ; await clock.sleep(RETRY_MS, signal)) {
    const [searched, failures]: [KeyRange[], string[]] = [[], []]
    const { promise, resolve } = Promise.withResolvers<string>()
    const searches = places.map(([name, peer]) =>
      at(peer, async (db) => {
        const [before, tenant, after] = await Promise.all([
          ownedRanges(db),
          value<string>(db, 'select meridian.tenant_of_parent($1)', [question]),
          ownedRanges(db),
        ])
        if (tenant !== undefined) resolve(tenant)
        searched.push(...common(union(before), union(after)))
      }).catch((error: unknown) => void failures.push(`${name} cannot be asked: ${messageOf(error)}`)),
    )
    // A slow region must not delay the answer of the one that has the row.
    const tenant = await Promise.race([promise, Promise.all(searches).then(() => undefined)])
    if (tenant !== undefined) return { tenant }
    if (holds(union(searched), EVERY_KEY)) return {}
    if (failures.length > 0 || clock.nowMs() >= endMs)
      return { reason: failures[0] ?? 'a tenant has no owner just now' }
  }
}
