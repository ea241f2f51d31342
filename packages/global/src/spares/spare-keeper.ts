// Restores redundancy after a region has been lost for long. A range of tenants has standby regions, which keep copies of it,
// and may list replacement regions (`spares`). This loop runs in the server that is elected as failover controller. Every 10
// seconds, it commits the next batch of replacements that spare-plan.ts chooses.
import type { Clock, Logger } from '@meridian/loop'
import type { Leadership } from '@meridian/store'
import { isMeridianError, MeridianError, operationId, poolObjection, sitesOf } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import type { Authority } from '../takeover/authority.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import { nextReplacement } from './spare-plan.ts'

/** Pause between two steps, ms. Each step gives copies of one batch of ranges to other regions, which loads the links. */
const EVERY_MS = 10_000

export interface SpareKeeperOptions {
  readonly view: Pick<GlobalView, 'ranges' | 'regions' | 'revision'>
  readonly ownership: Pick<OwnershipService, 'mutate'>
  /** Watches the lease of each region: its time-limited right to write. */
  readonly authority: Pick<Authority, 'regions'>
  /** How long a standby region may be away before it is replaced, ms. */
  readonly replaceAfterMs: number
  /** The nodes of a region, by which one without a database for a range is passed over. Absent: that is not checked. */
  readonly nodesOf?: NodesOf
  readonly clock: Clock
  readonly log: Logger
}

/** Replaces lost standby regions by the replacement regions (`spares`) of their ranges. Runs until `signal` aborts. */
export async function keepSpares(options: SpareKeeperOptions, leadership: Leadership, signal: AbortSignal) {
  const { clock, log } = options
  while (!signal.aborted) {
    await clock.sleep(EVERY_MS, signal).catch(() => {})
    if (signal.aborted) return
    try {
      await replaceNext(options, leadership, signal)
    } catch (error) {
      if (signal.aborted) return
      if (!isMeridianError(error)) throw error
      log.warn({ err: error }, 'lost standby regions not replaced')
    }
  }
}

async function replaceNext(
  { view, ownership, authority, replaceAfterMs, nodesOf, log }: SpareKeeperOptions,
  leadership: Leadership,
  signal: AbortSignal,
): Promise<void> {
  // A sight is the last known state of a region's lease. `stillMs` is for how long that lease has not changed.
  const sights = new Map(authority.regions().map((sight) => [sight.region, sight]))
  const step = nextReplacement({
    ranges: view.ranges.list(),
    isLost: (region) => {
      const sight = sights.get(region)
      return sight !== undefined && sight.record.status !== 'live' && sight.stillMs >= replaceAfterMs
    },
    isFit: (region) => sights.get(region)?.verdict === 'renewing',
    siteOf: sitesOf(view.regions),
    hasPool: (region, range) => poolObjection(nodesOf?.(region), range) === undefined,
  })
  if (step === undefined) return
  const { keyspace, ranges, assignments } = step
  await ownership.mutate(
    operationId(`spares:${view.revision}`),
    {
      kind: 'assign',
      keyspace,
      assignments,
      expected: ranges.map(({ start, generation }) => ({ start, generation })),
    },
    signal,
    {
      // The etcd transaction commits only while this process is still the elected one.
      guards: [{ kind: 'create-revision', key: leadership.guard.key, equals: leadership.token }],
      operations: () => [],
      refusal: () => new MeridianError('LEADERSHIP_LOST', 'This process is no longer the failover controller.'),
    },
  )
  log.warn({ keyspace, ranges: ranges.length }, 'replacement regions take the place of a lost standby region')
}
