import type { HybridClock } from '@meridian/hlc'
import type { Logger } from '@meridian/loop'
import { StampedWriter, unchanged } from '@meridian/store'
import type { Store } from '@meridian/store'
import {
  drainKey,
  evacuationKey,
  memberKey,
  MeridianError,
  regionLeaseKey,
  sitesOf,
  STAMP_KEY,
} from '@meridian/topology'
import type { OperationId, RegionId, Revision } from '@meridian/topology'
import { lastDrillKey } from '../drill/drill-records.ts'
import type { GlobalView } from '../global-view.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { decodeRegionLease, encodeRegionLease, passedOn } from '../region-lease/region-lease.ts'
import type { RegionLeaseRecord } from '../region-lease/region-lease.ts'
import { removedIn } from '../region-lease/region-registry.ts'
import type { RegionVerbs } from '../takeover/region-verbs.ts'
import { doMemberStep, patientMembers } from './members.ts'
import { planRemoval } from './removal-plan.ts'
import type { RemovalStep } from './removal-plan.ts'

export interface RegionRemovalOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly ownership: Pick<OwnershipService, 'catchUp' | 'mutate'>
  readonly verbs: Pick<RegionVerbs, 'drain' | 'liftBar'>
  readonly hlc: HybridClock
  readonly log: Logger
}

const ATTEMPTS_MAX = 16
const NONE = 0n as Revision
/** The record of a region that never had a lease. */
const NO_LEASE: RegionLeaseRecord = { term: 0n, counter: 0n, status: 'live', leaseMs: 0 }

/**
 * Takes a region out of the world, step by step. G alone shows how far it is. So any server can do the next step, and
 * nothing is lost if the caller stops after any of them.
 */
export class RegionRemoval {
  readonly #options: RegionRemovalOptions
  readonly #writer: StampedWriter

  constructor(options: RegionRemovalOptions) {
    this.#options = options
    this.#writer = new StampedWriter(options.store, options.hlc, 'global')
  }

  /** What is left to do, in order. @throws MeridianError of `planRemoval` */
  async plan(region: RegionId, signal: AbortSignal): Promise<readonly RemovalStep[]> {
    const { store, view, ownership } = this.#options
    const [voters] = await Promise.all([
      patientMembers(store, ({ learner, name }) => !learner && name !== region, signal),
      ownership.catchUp(signal),
    ])
    return planRemoval({
      region,
      isMember: view.record(memberKey(region)) !== undefined,
      lease: this.#lease(region),
      drained: view.drained.has(region),
      regions: [...view.regions.values()].flatMap((each) => (each.servers.length > 0 ? [each.region] : [])),
      ranges: view.ranges.list(),
      voters,
      siteOf: sitesOf(view.regions),
    })
  }

  /**
   * Does the first step of the plan, if there is one.
   *
   * @param operation a new id for each call
   * @returns the plan, with the step that was done
   */
  async next(region: RegionId, operation: OperationId, signal: AbortSignal): Promise<readonly RemovalStep[]> {
    const { store, log } = this.#options
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      // Every change of a range writes the stamp. So if it is unchanged at the end, the region still owns no range.
      const stamp = await store.get(STAMP_KEY, { signal })
      const plan = await this.plan(region, signal)
      const [step] = plan
      if (step === undefined) return plan
      if (!(await this.#do(region, step, operation, stamp?.modRevision ?? NONE, signal))) continue
      log.info({ region, step: step.kind }, step.text)
      return plan
    }
    throw new MeridianError('RANGE_BUSY', `ranges or the lease of ${region} changed ${ATTEMPTS_MAX} times; try again`)
  }

  /** @returns false if something changed meanwhile and nothing was done */
  async #do(
    region: RegionId,
    step: RemovalStep,
    operation: OperationId,
    stamp: Revision,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { store, ownership, verbs } = this.#options
    switch (step.kind) {
      case 'drain':
        await verbs.drain(region, operation, signal)
        return true
      case 'unfollow': {
        const { keyspace, ranges } = step
        const assignments = ranges.map(({ start, owner, standbys, returnTo }) => ({
          start,
          owner,
          standbys: standbys.filter((standby) => standby !== region),
          ...(returnTo === region && { returnTo: owner }),
        }))
        const expected = ranges.map(({ start, generation }) => ({ start, generation }))
        await ownership.mutate(operation, { kind: 'assign', keyspace, assignments, expected }, signal)
        return true
      }
      case 'leave':
        return this.#leave(region, stamp, signal)
      default:
        return doMemberStep(store, step, signal)
    }
  }

  /**
   * The lease stays, barred: no server of the region can renew it, of whatever version, and a region of that name that
   * joins later goes on with its term.
   */
  async #leave(region: RegionId, stamp: Revision, signal: AbortSignal): Promise<boolean> {
    const { view } = this.#options
    const [leaseKey, member] = [regionLeaseKey(region), memberKey(region)]
    const lease = this.#lease(region) ?? NO_LEASE
    const bar = { reason: 'it was removed from this cluster', poweredOff: lease.bar?.poweredOff ?? false }
    const barred = passedOn(lease, { term: lease.term + 1n, status: 'barred', bar })
    const outcome = await this.#writer.commit(
      {
        guards: [
          { kind: 'mod-revision', key: STAMP_KEY, equals: stamp },
          unchanged(leaseKey, view.record(leaseKey)),
          unchanged(member, view.record(member)),
        ],
        operations: [
          { kind: 'put', key: leaseKey, value: encodeRegionLease(barred) },
          ...[member, drainKey(region), evacuationKey(region), lastDrillKey(region)].map(
            (key) => ({ kind: 'delete', key }) as const,
          ),
        ],
      },
      undefined,
      signal,
    )
    // The next call must not give the region a range.
    if (outcome.committed) await view.mirror.waitFor(outcome.revision, signal)
    return outcome.committed
  }

  /** Lets a removed region take part again, with its next term. @returns false for any other region */
  async readmit(region: RegionId, dryRun: boolean, signal: AbortSignal): Promise<boolean> {
    const { view, ownership, verbs } = this.#options
    await ownership.catchUp(signal)
    if (!removedIn(view, region)) return false
    if (!dryRun) await verbs.liftBar(region, signal)
    return true
  }

  #lease(region: RegionId): RegionLeaseRecord | undefined {
    const stored = this.#options.view.record(regionLeaseKey(region))
    return stored === undefined ? undefined : decodeRegionLease(stored.value)
  }
}
