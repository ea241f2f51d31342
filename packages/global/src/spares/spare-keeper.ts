// Restores redundancy after a region has been lost for long. A range of tenants has standby regions, which keep copies of it,
// and may list replacement regions (`spares`). This loop runs in the one server that is elected to carry out failovers, the
// failover controller. Every 10 seconds, it replaces the lost standbys of one batch of ranges by their first healthy spares.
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
  /** This server's copy of the global tier, as of the etcd `revision`. */
  readonly view: Pick<GlobalView, 'ranges' | 'regions' | 'revision'>
  /** Commits changes of a range's owner and standbys to the global tier. */
  readonly ownership: Pick<OwnershipService, 'mutate'>
  /** Watches the lease of each region: its time-limited right to write. */
  readonly authority: Pick<Authority, 'regions'>
  /** How long a standby region may be away before it is replaced, ms. */
  readonly replaceAfterMs: number
  /** Lists a region's nodes, so that a spare without a database for the range is skipped. If absent, that is not checked. */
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
    // A lease is no longer `live` once a failover or an operator has ended it. The verdict `renewing` means that it is renewed
    // on time.
    isLost: (region) => {
      const sight = sights.get(region)
      return sight !== undefined && sight.record.status !== 'live' && sight.stillMs >= replaceAfterMs
    },
    isFit: (region) => sights.get(region)?.verdict === 'renewing',
    // A site is a data center, whose regions can be lost together.
    siteOf: sitesOf(view.regions),
    // A range's pool is the set of databases that can store it. `poolObjection` says why a region has none of them.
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
      // A range's generation rises when its owner or its bounds change. The commit is refused if that has happened meanwhile.
      expected: ranges.map(({ start, generation }) => ({ start, generation })),
    },
    signal,
    {
      // The etcd transaction commits only while this process is still the elected one: the election key must still have the
      // create revision (`token`) that it got in that election. No further `operations` are added to the transaction.
      guards: [{ kind: 'create-revision', key: leadership.guard.key, equals: leadership.token }],
      operations: () => [],
      refusal: () => new MeridianError('LEADERSHIP_LOST', 'This process is no longer the failover controller.'),
    },
  )
  log.warn({ keyspace, ranges: ranges.length }, 'replacement regions take the place of a lost standby region')
}
