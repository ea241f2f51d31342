import {
  compareTokens,
  factsOf,
  nodesById,
  packedOf,
  rangeIsOpen,
  shardIdParts,
  shardToken,
  tokensEqual,
  UNRECORDED_LEASE_MS,
  waitMsOf,
} from '@meridian/topology'
import type {
  NodeEpoch,
  NodeId,
  NodeRecord,
  Page,
  RangeId,
  RegionId,
  Revision,
  Shard,
  ShardId,
  Token,
} from '@meridian/topology'
import { BRAKE_OFF, braked } from '../node-leases/brake.ts'
import type { Brake } from '../node-leases/brake.ts'
import { isInGrace } from '../node-leases/recovery.ts'
import { diesEarly, LeaseUse } from '../node-leases/early-death.ts'
import type { LostLife } from '../node-leases/early-death.ts'
import { NodeWatches } from '../node-leases/node-liveness.ts'
import { planPages } from '../pages/page-plan.ts'
import type { HandOver, PagePlan, PageTxn, PageWorld } from '../pages/page-world.ts'
import { RegionLimits } from '../region-timing.ts'
import type { RegionTiming } from '../region-timing.ts'
import type { Removal } from '../region-view.ts'
import type { SeenRenewals } from '../node-leases/renewals.ts'
import { UnknownPast } from './unknown-past.ts'
import type { Suspect } from './unknown-past.ts'

/** Why a leaderless shard is not given a leader yet. */
export interface Hold {
  readonly suspects: readonly Suspect[]
  /** Controller's clock when it knew of the removal. W_N later, every lease from before the removal has run out. */
  readonly sinceMs: number
}

export interface ControllerState {
  readonly region: RegionId
  readonly timing: RegionTiming
  /** W_N, ms, for the longest lease that may still run, as last read from the renewals. */
  readonly nodeWaitMs: number
  /** `step` changes it in place. */
  readonly watches: NodeWatches
  /** Each renewal changes it in place. */
  readonly leaseUse: LeaseUse
  /** Time of the last linearizable read that E answered; undefined before the first one, and after a failure of E. */
  readonly provenMs: number | undefined
  readonly raftTerm: bigint | undefined
  /**
   * Highest applied revision that each life reported. `step` changes it in place: a copy at each renewal would cost
   * time in proportion to the number of nodes.
   */
  readonly applied: Map<NodeId, { readonly nodeEpoch: NodeEpoch; readonly revision: Revision }>
  readonly holds: ReadonlyMap<ShardId, Hold>
  /** Undefined from W_N after the election on. */
  readonly past: UnknownPast | undefined
  readonly leaderRequests: ReadonlyMap<ShardId, LeaderRequest>
  readonly brake: Brake
  /** Ranges that this region follows without having a page, and since when they were seen so. */
  readonly pagelessMs: ReadonlyMap<RangeId, number>
  /** Ranges that have a standby page here but are not followed any more, and since when they were seen so. */
  readonly unfollowedMs: ReadonlyMap<RangeId, number>
  /** Start time of the last successful catch-up with G. */
  readonly caughtUpMs: number
  /** Node records of the last round. They show whether a suspect's life is over. */
  readonly nodes: ReadonlyMap<NodeId, NodeRecord>
}

/**
 * The node that shall lead a shard next. The request is recorded before the commit that removes the old leader, so that
 * no round runs between the two. `token` is the token under which the shard will have no leader. While the shard's
 * token is lower, the request waits. Once it is higher, the request is obsolete.
 */
export interface LeaderRequest {
  readonly target: NodeId
  readonly token: Token
}

export type RegionWorld = Pick<
  PageWorld,
  'nodes' | 'load' | 'pages' | 'ranges' | 'rangesRevision' | 'openings' | 'ownerPage' | 'isLost' | 'isDeleted'
>

export type ControllerEvent =
  /** First event of a leadership. The leases that earlier controllers granted are not known. */
  | {
      readonly kind: 'elected'
      readonly nowMs: number
      /** A revision above everything that earlier controllers committed. */
      readonly floor: Revision
      readonly world: RegionWorld
    }
  /** A linearizable read of the renewals was answered. `world` is the state of E and G that this server has applied. */
  | {
      readonly kind: 'observed'
      readonly nowMs: number
      readonly raftTerm: bigint
      readonly renewals: SeenRenewals | undefined
      readonly renewalsRevision: Revision
      /** Default: none. */
      readonly lost?: readonly LostLife[]
      readonly world: RegionWorld
    }
  /** Ranges or pages have changed. The renewals were not read again, so no node is declared dead. */
  | { readonly kind: 'changed'; readonly nowMs: number; readonly world: RegionWorld }
  /** A request to E failed, so silence measured before it proves nothing. */
  | { readonly kind: 'troubled' }
  /** A renewal reported the revision that its node has applied. */
  | { readonly kind: 'reported'; readonly nodeId: NodeId; readonly nodeEpoch: NodeEpoch; readonly revision: Revision }
  /** Shards lost their leaders by a commit that this server has applied. */
  | { readonly kind: 'removed'; readonly nowMs: number; readonly removals: readonly Removal[] }
  /** The transaction of an `expire-nodes` effect was refused, or its outcome is not known. */
  | { readonly kind: 'spared'; readonly nodes: readonly NodeId[] }
  /** All later worlds include everything that G held at `askedMs`. */
  | { readonly kind: 'caught-up'; readonly askedMs: number }
  /** A shard that has no leader, or is about to lose it, shall be led by this node if possible. */
  | { readonly kind: 'leader-requested'; readonly shardId: ShardId; readonly leaderRequest: LeaderRequest }

export type ControllerEffect =
  /** One transaction that ends all these lives, provided that no renewal was committed since `renewalsRevision`. */
  | {
      readonly kind: 'expire-nodes'
      readonly lives: readonly { readonly nodeId: NodeId; readonly nodeEpoch: NodeEpoch }[]
      readonly renewalsRevision: Revision
      /** They were not silent for W_N (R25). */
      readonly isEarly: boolean
    }
  | { readonly kind: 'write-pages'; readonly txn: PageTxn }
  /** Delete the openings of ranges at G whose pages exist. Nothing waits for it. */
  | { readonly kind: 'forget-openings'; readonly ranges: readonly RangeId[] }
  /** Catch up with G by a linearizable read. Nothing waits for it. */
  | { readonly kind: 'catch-up' }
  | { readonly kind: 'complain'; readonly refusals: PagePlan['refusals'] }

export function initialState(options: Pick<ControllerState, 'region' | 'timing'>): ControllerState {
  return {
    ...options,
    nodeWaitMs: waitMsOf(UNRECORDED_LEASE_MS),
    watches: new NodeWatches(),
    leaseUse: new LeaseUse(),
    provenMs: undefined,
    raftTerm: undefined,
    applied: new Map(),
    holds: new Map(),
    past: undefined,
    leaderRequests: new Map(),
    brake: BRAKE_OFF,
    pagelessMs: new Map(),
    unfollowedMs: new Map(),
    caughtUpMs: -Infinity,
    nodes: new Map(),
  }
}

/**
 * Makes all decisions of the controller. Returns the new state, and the effects in the order in which to perform them.
 * The caller must not use the old state again, see `watches` and `applied`.
 */
export function step(
  state: ControllerState,
  event: ControllerEvent,
): readonly [ControllerState, readonly ControllerEffect[]] {
  switch (event.kind) {
    case 'elected': {
      const { world, floor, nowMs } = event
      const pages = world.pages.values().flatMap(({ page }) => (factsOf(page).leaderless > 0 ? [page] : []))
      return [{ ...state, past: new UnknownPast(pages, world.nodes, floor, nowMs) }, []]
    }
    case 'observed':
      return observed(state, event)
    case 'changed':
      return planned(advanced(state, event.world, event.nowMs), event.world, event.nowMs)
    case 'troubled':
      return [{ ...state, provenMs: undefined }, []]
    case 'reported': {
      const known = state.applied.get(event.nodeId)
      const older = known !== undefined && known.nodeEpoch > event.nodeEpoch
      if (older || (known?.nodeEpoch === event.nodeEpoch && known.revision >= event.revision)) return [state, []]
      state.applied.set(event.nodeId, { nodeEpoch: event.nodeEpoch, revision: event.revision })
      return [state, []]
    }
    case 'removed':
      return [{ ...state, holds: heldBy(state, event.removals, event.nowMs) }, []]
    case 'spared':
      state.watches.signal(event.nodes, 'spared')
      return [{ ...state, brake: { ...state.brake, fallen: state.brake.fallen.slice(0, -event.nodes.length) } }, []]
    case 'caught-up':
      return [{ ...state, caughtUpMs: event.askedMs }, []]
    case 'leader-requested':
      return [{ ...state, leaderRequests: new Map(state.leaderRequests).set(event.shardId, event.leaderRequest) }, []]
  }
}

function observed(
  before: ControllerState,
  event: Extract<ControllerEvent, { kind: 'observed' }>,
): readonly [ControllerState, readonly ControllerEffect[]] {
  const { nowMs, raftTerm, renewals, world } = event
  const { timing, watches } = before
  // Silence counts only while E provably works: no gap between reads, and no Raft election (R5, I12, J9).
  const restart =
    before.provenMs === undefined || nowMs - before.provenMs > timing.storeGapMsMax || before.raftTerm !== raftTerm
  const nodeWaitMs = waitMsOf(renewals?.leaseMs ?? UNRECORDED_LEASE_MS)
  const nodes = nodesById(world.nodes)
  watches.observe(world.nodes, renewals, nowMs, restart)
  const seen = advanced({ ...before, nodeWaitMs, provenMs: nowMs, raftTerm }, world, nowMs)

  const silentFor = (ms: number): NodeRecord[] => watches.overdue(nowMs, ms).flatMap((id) => nodes.get(id) ?? [])
  const late = silentFor(nodeWaitMs)
  // A node renews three times in a lease, so after half of one it has missed a renewal.
  const missing = silentFor(nodeWaitMs / 2)
  const [brake, silent] = braked(before.brake, {
    nowMs,
    silent: late,
    missing,
    up: missing.length === 0 ? [] : world.nodes.filter(({ status }) => status === 'up'),
    waitMs: nodeWaitMs,
    slowStartEveryMs: timing.slowStartEveryMs,
    most: RegionLimits.nodesPerTxnMax,
  })
  // While `past` is set, leases of earlier controllers may run.
  const early =
    silent.length > 0 || seen.past !== undefined || isInGrace(brake.recovery, nowMs)
      ? []
      : diesEarly({
          lost: event.lost ?? [],
          nodes,
          silent: late.length,
          fallen: brake.fallen.length,
          isFree: (life) => seen.leaseUse.isFree(life, nowMs, nodeWaitMs),
        })
  const fallen = [...brake.fallen, ...early.map(({ zone }) => ({ atMs: nowMs, zone }))]
  const state: ControllerState = { ...seen, brake: { ...brake, fallen } }
  const dead = [...silent, ...early.map(({ nodeId }) => nodeId)]
  if (dead.length > 0) {
    // The next round changes the pages. It needs the node epochs that this transaction writes.
    const lives = dead.map((nodeId) => ({ nodeId, nodeEpoch: watches.get(nodeId)?.nodeEpoch ?? (0n as NodeEpoch) }))
    watches.signal(dead, 'overdue')
    return [
      state,
      [{ kind: 'expire-nodes', lives, renewalsRevision: event.renewalsRevision, isEarly: early.length > 0 }],
    ]
  }
  return planned(state, world, nowMs)
}

/** Begins and ends the waits of shards and ranges. */
function advanced(before: ControllerState, world: RegionWorld, nowMs: number): ControllerState {
  const seen: ControllerState = {
    ...before,
    nodes: nodesById(world.nodes),
    past: before.past !== undefined && nowMs - before.past.sinceMs < before.nodeWaitMs ? before.past : undefined,
    pagelessMs: since(before.pagelessMs, pagelessOf(before.region, world), nowMs),
    unfollowedMs: since(before.unfollowedMs, unfollowedOf(before.region, world), nowMs),
  }
  const tokens = tokensOf(world, seen.leaderRequests)
  const leaderRequests = new Map(
    [...seen.leaderRequests].filter(([shard, { token }]) => compareTokens(tokens.get(shard) ?? token, token) <= 0),
  )
  return { ...seen, holds: stillHeld(seen, world, nowMs), leaderRequests }
}

function planned(
  state: ControllerState,
  world: RegionWorld,
  nowMs: number,
): readonly [ControllerState, readonly ControllerEffect[]] {
  const { timing, leaderRequests } = state
  const tokens = tokensOf(world, leaderRequests)
  const vacant = [...leaderRequests].filter(([shard, { token }]) => isAt(tokens, shard, token))
  const plan = planPages({
    ...world,
    region: state.region,
    isHeld: (shard) => suspectsOf(state, shard).length > 0,
    leaderRequests: new Map(vacant.map(([shard, { target }]) => [shard, target])),
    handOversMax: Math.max(0, RegionLimits.handOversMax - vacant.length),
    isOverdue: (range) => nowMs - (state.pagelessMs.get(range) ?? nowMs) >= timing.followGraceMs,
    isUnfollowed: (range) => isProvenUnfollowed(state, range),
  })
  const effects: ControllerEffect[] = plan.txns.map((txn) => ({ kind: 'write-pages', txn }))
  const opened = openedOf(state.region, world)
  if (opened.length > 0) effects.push({ kind: 'forget-openings', ranges: opened })
  const unproven = [...state.unfollowedMs].some(
    ([range, sinceMs]) => nowMs - sinceMs >= timing.unfollowGraceMs && !isProvenUnfollowed(state, range),
  )
  if (unproven) effects.push({ kind: 'catch-up' })
  if (plan.refusals.length > 0) effects.push({ kind: 'complain', refusals: plan.refusals })
  return [{ ...state, leaderRequests: withHandOvers(state.leaderRequests, plan.handOvers) }, effects]
}

function isAt(tokens: ReadonlyMap<ShardId, Token>, shard: ShardId, token: Token): boolean {
  const now = tokens.get(shard)
  return now !== undefined && tokensEqual(now, token)
}

function withHandOvers(
  leaderRequests: ControllerState['leaderRequests'],
  handOvers: readonly HandOver[],
): ReadonlyMap<ShardId, LeaderRequest> {
  if (handOvers.length === 0) return leaderRequests
  const all = new Map(leaderRequests)
  for (const { shardId, target, token } of handOvers) all.set(shardId, { target, token })
  return all
}

function heldBy(state: ControllerState, removals: readonly Removal[], nowMs: number): ReadonlyMap<ShardId, Hold> {
  if (removals.length === 0) return state.holds
  const holds = new Map(state.holds)
  for (const { shardId, nodeId, nodeEpoch, revision } of removals) {
    // The loss of a zone removes many leaders, and none of them can answer any more.
    if ((state.nodes.get(nodeId)?.nodeEpoch ?? nodeEpoch) > nodeEpoch) continue
    const others = holds.get(shardId)?.suspects ?? []
    holds.set(shardId, { suspects: [...others, { nodeId, nodeEpoch, revision }], sinceMs: nowMs })
  }
  return holds
}

/**
 * The controller that made a standby page may have seen a newer state of G than this server. But that state is not
 * newer than G was when this leadership began. So a catch-up with G that started later includes it (R14).
 */
function isProvenUnfollowed(state: ControllerState, range: RangeId): boolean {
  const sinceMs = state.unfollowedMs.get(range)
  return sinceMs !== undefined && state.caughtUpMs >= sinceMs + state.timing.unfollowGraceMs
}

/** The nodes for which a leaderless shard waits, as of the last round. */
export function suspectsOf(state: ControllerState, shard: ShardId): readonly Suspect[] {
  const earlier = state.past?.suspectsOf(shard).filter((suspect) => !isCleared(state, suspect)) ?? []
  return [...earlier, ...(state.holds.get(shard)?.suspects ?? [])]
}

/** Whether a leaderless shard waits until this node reports a newer applied revision. */
export function isSuspect({ holds }: ControllerState, id: NodeId): boolean {
  for (const { suspects } of holds.values()) if (suspects.some(({ nodeId }) => nodeId === id)) return true
  return false
}

function stillHeld(state: ControllerState, world: RegionWorld, nowMs: number): ReadonlyMap<ShardId, Hold> {
  if (state.holds.size === 0) return state.holds
  const vacant = new Set<ShardId>()
  for (const { shard } of shardsNamed(world, state.holds)) if (shard.status === 'leaderless') vacant.add(shard.shardId)
  return new Map(
    [...state.holds].filter(
      ([shard, { suspects, sinceMs }]) =>
        nowMs - sinceMs < state.nodeWaitMs &&
        vacant.has(shard) &&
        suspects.some((suspect) => !isCleared(state, suspect)),
    ),
  )
}

function isCleared(state: ControllerState, { nodeId, nodeEpoch, revision }: Suspect): boolean {
  const record = state.nodes.get(nodeId)
  // The node was declared dead after W_N of silence, or a new life has its disk. Either way, its leases are over.
  if (record === undefined || record.status !== 'up' || record.nodeEpoch !== nodeEpoch) return true
  const report = state.applied.get(nodeId)
  return report?.nodeEpoch === nodeEpoch && report.revision >= revision
}

/** Tokens of the shards that have a leader request. Nearly always there are none. */
function tokensOf(
  world: RegionWorld,
  leaderRequests: ReadonlyMap<ShardId, LeaderRequest>,
): ReadonlyMap<ShardId, Token> {
  const tokens = new Map<ShardId, Token>()
  for (const { page, shard } of shardsNamed(world, leaderRequests)) {
    const token = shardToken(page, shard)
    const known = tokens.get(shard.shardId)
    if (known === undefined || compareTokens(known, token) < 0) tokens.set(shard.shardId, token)
  }
  return tokens
}

/** These shards, in each page that has them. It unpacks no other shard. */
function* shardsNamed(
  { pages }: RegionWorld,
  ids: ReadonlyMap<ShardId, unknown>,
): Generator<{ page: Page; shard: Shard }> {
  if (ids.size === 0) return
  const byBirth = Map.groupBy(ids.keys(), (id) => shardIdParts(id).range)
  for (const { page } of pages.values()) {
    const packed = packedOf(page)
    for (const birth of packed.birthRanges)
      for (const id of byBirth.get(birth) ?? []) {
        const index = packed.indexOf(id)
        if (index !== undefined) yield { page, shard: packed.shard(index) }
      }
  }
}

/** Ranges of this region that have a page although G still keeps their openings. */
function openedOf(region: RegionId, { openings, pages, ranges }: RegionWorld): RangeId[] {
  if (openings.size === 0) return []
  return ranges
    .filter((range) => range.owner === region && openings.has(range.rangeId))
    .filter((range) => pages.get(range.rangeId)?.page.generation === range.generation)
    .map(({ rangeId }) => rangeId)
}

/** Ranges that this region follows without having a page. */
function pagelessOf(region: RegionId, { ranges, pages }: RegionWorld): RangeId[] {
  return ranges
    .filter((range) => rangeIsOpen(range) && range.standbys.includes(region))
    .map(({ rangeId }) => rangeId)
    .filter((id) => !pages.has(id))
}

/** Ranges that have a standby page here although this region neither follows nor owns them. */
function unfollowedOf(region: RegionId, { ranges, pages }: RegionWorld): RangeId[] {
  return ranges
    .filter(
      ({ rangeId, owner, standbys }) =>
        owner !== region && !standbys.includes(region) && pages.get(rangeId)?.page.role === 'standby',
    )
    .map(({ rangeId }) => rangeId)
}

/** For each of `ids`, the time since when it has been in this list without a break. */
function since(
  before: ReadonlyMap<RangeId, number>,
  ids: readonly RangeId[],
  nowMs: number,
): ReadonlyMap<RangeId, number> {
  return new Map(ids.map((id) => [id, before.get(id) ?? nowMs]))
}
