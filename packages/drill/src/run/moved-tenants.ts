import type { CommandContext } from '@meridian/cli'
import type { MovedTenants, Recorder } from '@meridian/history'
import { TenantServiceDefinition } from '@meridian/protocol'
import { isMeridianError, keyspaceName, messageOf } from '@meridian/topology'
import type { Cluster } from './cluster.ts'
import type { Freezes } from './freezes.ts'
import { DRILL_ID } from './preflight.ts'
import { TENANTS_MAX } from './real-tenants.ts'

const PAGE_SIZE = 1000

/** Records the tenants of each range on PostgreSQL that a planned transfer froze. */
export async function recordMoves(
  { signal }: CommandContext,
  cluster: Cluster,
  recorder: Recorder,
  freezes: Freezes,
): Promise<void> {
  for (const [keyspace, frozen] of freezes.longest()) {
    if (DRILL_ID.test(keyspace)) continue
    const longestFreezeMs = [...frozen.values()].reduce((a, b) => (a === null || b === null ? null : Math.max(a, b)))
    const named = await tenantsIn(cluster, keyspace, frozen, signal).catch((error: unknown) => {
      signal.throwIfAborted()
      // Only PostgreSQL has tenants.
      if (isMeridianError(error, 'INVALID_ARGUMENT')) return undefined
      return { tenants: [], gaps: [messageOf(error)] }
    })
    if (named) recorder.record({ kind: 'drill.moves', keyspace, ranges: frozen.size, longestFreezeMs, ...named })
  }
}

async function tenantsIn(
  cluster: Cluster,
  keyspace: string,
  frozen: ReadonlyMap<number, number | null>,
  signal: AbortSignal,
): Promise<Pick<MovedTenants, 'tenants' | 'gaps'>> {
  const { ranges } = await cluster.ask(signal, ({ control }, call) => control.list(keyspaceName(keyspace), true, call))
  const tenants: MovedTenants['tenants'][number][] = []
  const gaps = new Set<string>()
  for (const owner of new Set(ranges.filter(({ rangeId }) => frozen.has(rangeId)).map((range) => range.owner))) {
    let [pageToken, asked] = ['', 0]
    do {
      const request = { keyspace, owner, standby: '', restrictedOnly: false, sort: '', pageSize: PAGE_SIZE, pageToken }
      const page = await cluster.ask(signal, ({ calls }, call) =>
        calls.of(TenantServiceDefinition, call).listTenants(request),
      )
      for (const { tenant, rangeId } of page.tenants) {
        const freezeMs = frozen.get(rangeId)
        if (freezeMs !== undefined) tenants.push({ tenant, freezeMs })
      }
      for (const { region, reason } of page.unasked) gaps.add(`the database of ${region} does not answer: ${reason}`)
      pageToken = page.nextPageToken
      asked += PAGE_SIZE
    } while (pageToken !== '' && asked < TENANTS_MAX)
    if (pageToken !== '') gaps.add(`only the first ${TENANTS_MAX} of ${owner} were read`)
  }
  return { tenants, gaps: [...gaps] }
}
