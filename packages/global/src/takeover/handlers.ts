import type { FailOverCandidate, PlannedTransfer, RegionServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { budgetOf, MeridianError, operationId, regionId, regionLeaseKey, waitMsOf } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { remembered, toldOperation } from '../journal/handlers.ts'
import type { JournalParts } from '../journal/handlers.ts'
import { takeoverOperation } from '../journal/journal.ts'
import { votersWithout } from '../membership/member-steps.ts'
import { unlessRepeated } from '../ownership/operation-record.ts'
import { checkedReason, knownRegion } from '../request-checks.ts'
import { planWorldOf, shardsIn, toWirePlanned } from '../transfer/plan-request.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import type { Authority } from './authority.ts'
import { behindText, OWNER_ENDLESS } from './choose-standby.ts'
import { doubtAboutSilence } from './confirm-silence.ts'
import type { RegionProbes } from './confirm-silence.ts'
import { regionLoss } from './region-loss.ts'
import type { FailOverPlan, RegionVerbs } from './region-verbs.ts'
import { confirms } from './second-region.ts'
import { shownLagMs, troubleText } from './takeover-plan.ts'

export interface TakeoverParts extends JournalParts {
  readonly globalView: JournalParts['globalView'] & Pick<GlobalView, 'record'>
  readonly verbs: Pick<RegionVerbs, 'drain' | 'undrain' | 'planFailOver' | 'failOver' | 'liftBar'>
  readonly authority: Pick<Authority, 'regions' | 'forecast' | 'catchUp'>
  readonly globalStore: Pick<Store, 'members' | 'get'>
  readonly wallMs: () => number
  readonly nodesOf: NodesOf
  readonly probes: RegionProbes
}

export function takeoverHandlers(
  parts: () => TakeoverParts,
): Pick<
  HandlersOf<typeof RegionServiceDefinition>,
  'drainRegion' | 'undrainRegion' | 'failOverRegion' | 'probeRegion' | 'confirmSilence' | 'predictRegionLoss'
> {
  return {
    drainRegion: async (request, call) => {
      const server = parts()
      const [region, operation] = [knownRegion(server, request.region), operationId(request.operation)]
      const once = await unlessRepeated(server, operation, ['drain', region], call.signal)
      if (once !== undefined) await server.verbs.drain(region, operation, call.signal, once)
      return {}
    },

    undrainRegion: async (request, call) => {
      const server = parts()
      const region = knownRegion(server, request.region)
      // The id is optional, because the route of 0.8.0 takes none.
      const once = request.operation
        ? await unlessRepeated(server, operationId(request.operation), ['undrain', region], call.signal)
        : { guards: [], operations: [] }
      if (once === undefined) return {}
      // A region that was failed over by hand may renew again. A region that never had a lease has no bar to lift.
      if (server.globalView.record(regionLeaseKey(region)) !== undefined) {
        await server.verbs.liftBar(region, call.signal)
      }
      await server.verbs.undrain(region, call.signal, once)
      return {}
    },

    failOverRegion: async (request, call) => {
      const server = parts()
      const region = knownRegion(server, request.region)
      const reason = checkedReason(request.reason)
      const { dryRun, poweredOff, evenStranded, evenAlive } = request
      const target = request.target === undefined ? undefined : knownRegion(server, request.target)
      // The lost region may have led G.
      await Promise.all([server.ownership.catchUp(call.signal), server.authority.catchUp(call.signal)])
      const refusal = evenAlive && !poweredOff ? '' : await refusalOf(server, region, call.signal)
      if (dryRun) {
        await refreshCopiesOf(server, region, call.signal)
        const plan = await server.verbs.planFailOver(region, call.signal, target)
        return {
          operation: undefined,
          takes: takesOf(server, region, plan, poweredOff),
          candidates: candidatesOf(server, plan),
          refusal,
        }
      }
      if (refusal !== '') throw new MeridianError('REGION_BUSY', refusal)
      const { term } = await server.verbs.failOver({ region, reason, poweredOff, evenStranded, target }, call.signal)
      const entry = await remembered(server, takeoverOperation(region, term), call.signal)
      return { operation: toldOperation(server, entry), takes: [], candidates: [], refusal }
    },

    probeRegion: async (request) => {
      const server = parts()
      return { answering: [...(await server.probes.fromHere(knownRegion(server, request.region)))] }
    },

    confirmSilence: ({ region, counter }) =>
      Promise.resolve({ isSilent: confirms(parts().authority.regions(), { region: regionId(region), counter }) }),

    predictRegionLoss: async (request, call) => {
      const server = parts()
      const region = knownRegion(server, request.region)
      const { globalStore, ownership, authority, copies, globalView, nodesOf } = server
      const [members] = await Promise.all([
        globalStore.members(call.signal),
        ownership.catchUp(call.signal),
        authority.catchUp(call.signal),
        refreshCopiesOf(server, region, call.signal),
      ])
      const forecast = authority.forecast(region)
      if (forecast === undefined) throw new MeridianError('REGION_UNKNOWN', `region ${region} never had a lease`)
      const silent = authority.regions().filter(({ provenVerdict }) => provenVerdict !== 'renewing')
      return regionLoss(region, {
        forecast,
        // A voter is named after its region.
        voters: votersWithout(members, region),
        ranges: globalView.ranges.list(),
        shardsOf: (range) => shardsIn(copies.ownerPage(range)),
        load: (range) => copies.load(range),
        standbyFacts: (range, standby) => copies.standbyFacts(range, standby),
        // In the last map of a lost region, every node is up.
        nodesOf: (heir) => (silent.some((sight) => sight.region === heir) ? undefined : nodesOf(heir)),
        commitMs: copies.commitFloorMs() ?? 0,
      })
    },
  }
}

async function refreshCopiesOf(
  { copies, globalView }: TakeoverParts,
  region: RegionId,
  signal: AbortSignal,
): Promise<void> {
  const owned = globalView.ranges.list().filter(({ owner }) => owner === region)
  await copies.refresh?.(owned, signal)
}

/** Why the region may not be treated as lost, and what to do. Empty if it may. */
async function refusalOf({ probes, authority }: TakeoverParts, region: RegionId, signal: AbortSignal): Promise<string> {
  const renewing = authority.regions().flatMap((sight) => (sight.verdict === 'renewing' ? [sight.region] : []))
  const doubt = await doubtAboutSilence(probes, region, renewing, signal)
  if (doubt === undefined) return ''
  return (
    `${doubt}. To move its ranges without a loss: meridian region evacuate ${region}. ` +
    `To take them when its lease has ended: meridian region failover ${region} --even-alive`
  )
}

/** Where each range of the region would go, or why no region can take it. */
function takesOf(server: TakeoverParts, region: RegionId, plan: FailOverPlan, poweredOff: boolean): PlannedTransfer[] {
  const world = planWorldOf(server)
  const targets = new Map(plan.batches.flatMap(({ takes }) => takes.map(({ rangeId, target }) => [rangeId, target])))
  const leaseMs = server.authority.regions().find((sight) => sight.region === region)?.record.leaseMs ?? 0
  const goneMs = server.authority.forecast(region)?.goneMs ?? 0
  const stranded = new Map(plan.stranded.map(({ range, why }) => [range.rangeId, why]))
  return world.ranges
    .filter(({ owner }) => owner === region)
    .map((range) => {
      const target = targets.get(range.rangeId)
      const why = stranded.get(range.rangeId)
      const copy = target && world.standbyFacts(range.rangeId, target)
      const writesForMs = poweredOff
        ? 0
        : Math.ceil(waitMsOf(Math.max(copy?.hasNoBudget === true ? 0 : budgetOf(range), leaseMs)) - goneMs)
      const lagMs = copy && shownLagMs(copy)
      const lossMs = copy?.isInStep === true ? 0 : poweredOff || lagMs === undefined ? lagMs : copy?.lossMsMax
      const planned = toWirePlanned({
        range,
        target,
        obstacles: [
          ...(why === undefined ? [] : [{ text: why, blocks: true }]),
          ...(copy?.isOwnerEndless === true && !poweredOff
            ? [{ text: `${target} ${OWNER_ENDLESS}`, blocks: false }]
            : []),
          ...(copy?.unfinished === true ? [{ text: `${target} has not finished its copy of it`, blocks: false }] : []),
          ...(target && copy?.trouble ? [{ text: troubleText(target, copy.trouble), blocks: false }] : []),
        ],
        shards: world.shards(range.rangeId),
        lagEntries: target === undefined ? undefined : world.lagEntries(range.rangeId, target),
        lagMs,
        commitMs: world.commitFloorMs,
        writesPerS: world.writesPerS(range.rangeId),
      })
      return { ...planned, ...(lossMs !== undefined && { lossMs }), ...(writesForMs > 0 && { writesForMs }) }
    })
}

/** Every standby of every range of the plan, with its lag and what speaks against it. */
function candidatesOf({ copies }: TakeoverParts, plan: FailOverPlan): FailOverCandidate[] {
  return [...plan.candidates].flatMap(([rangeId, ranked]) =>
    ranked.map((candidate): FailOverCandidate => {
      const { region, facts, objection = '', doubt, globalRows } = candidate
      const silence = facts.trouble?.state === 'unknown' ? `is not known to work: ${facts.trouble.why}` : undefined
      const remarks = new Set([behindText(candidate, ranked), doubt, globalRows.remark, silence])
      return {
        rangeId,
        region,
        objection,
        remarks: [...remarks].filter((text) => text !== undefined),
        synchronous: facts.synchronous === true,
        lagMs: shownLagMs(facts),
        lagEntries: copies.load(rangeId)?.lagEntries.get(region),
      }
    }),
  )
}
