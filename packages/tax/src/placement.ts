import { firstOf } from '@meridian/topology'
import { candidates, fixedRegion, unknownRtts } from './candidates.ts'
import type { Candidate, PlacementWorld } from './candidates.ts'

export interface PlacementOptions {
  /** The minimum saving of a move, as a share of the leader's cost, 0 to 1; default 0.1. */
  readonly hysteresisShare: number
  /** The minimum saving of a move, ms; default 5. */
  readonly hysteresisMs: number
  /** How long the saving must last without interruption; default 30 s. */
  readonly holdMs: number
  /** Cool-down after a move; default 5 min. */
  readonly cooldownMs: number
  /** Time before a failed move is tried again. It doubles with each failure, up to `cooldownMs`; default 10 s. */
  readonly retryMs: number
  /** A move without a reported end counts as failed after this time; default 30 s. */
  readonly moveMsMax: number
  /** Longest gap between two observations that still counts as continuous; default 10 s. */
  readonly gapMsMax: number
}

export const PLACEMENT_DEFAULTS: PlacementOptions = {
  hysteresisShare: 0.1,
  hysteresisMs: 5,
  holdMs: 30_000,
  cooldownMs: 300_000,
  retryMs: 10_000,
  moveMsMax: 30_000,
  gapMsMax: 10_000,
}

/** Times are monotonic ms of the process that runs the placement. */
export type PlacementEvent =
  | { readonly kind: 'observed'; readonly atMs: number; readonly world: PlacementWorld }
  /** The current attempt has ended. `moved` is true only if the target is known to lead. */
  | { readonly kind: 'ended'; readonly atMs: number; readonly moved: boolean }

/** Perform it only if `source` still leads. */
export interface PlacementMove {
  readonly kind: 'move'
  readonly source: string
  readonly target: string
  readonly reason: string
}

/** What to compare with the last observation. */
interface Seen {
  readonly atMs: number
  readonly leader: string | undefined
  readonly preferred: string | undefined
  /** The reason for a possible move: objective or requested region. If it changes, the hold starts again. */
  readonly ground: string
}

export interface PlacementState {
  readonly options: PlacementOptions
  readonly seen: Seen | undefined
  /** Since when each candidate has been worth a move, without interruption. */
  readonly worthSince: ReadonlyMap<string, number>
  /** An operator requested a region, and the leader has not been there yet. Hold and cool-down do not apply. */
  readonly asked: boolean
  /** True while a move is running. There is at most one. */
  readonly moving: boolean
  readonly lastMove: (PlacementMove & { readonly atMs: number }) | undefined
  /** No move before this time, unless the leader drains or an operator requests one. */
  readonly restUntilMs: number
  /** No move at all before this time. */
  readonly retryAtMs: number
  readonly failures: number
  readonly decision: string
  readonly reason: string
  /** When `decision` last changed. The reason may change with each observation. */
  readonly decidedAtMs: number
}

/** @param lastMovedAtMs time of the last move by an earlier process, if known; its cool-down then continues */
export function initialPlacement(options: Partial<PlacementOptions> = {}, lastMovedAtMs?: number): PlacementState {
  const all = { ...PLACEMENT_DEFAULTS, ...options }
  return {
    options: all,
    seen: undefined,
    worthSince: new Map(),
    asked: false,
    moving: false,
    lastMove: undefined,
    restUntilMs: lastMovedAtMs === undefined ? Number.NEGATIVE_INFINITY : lastMovedAtMs + all.cooldownMs,
    retryAtMs: Number.NEGATIVE_INFINITY,
    failures: 0,
    decision: 'wait',
    reason: 'nothing has been observed yet',
    decidedAtMs: Number.NEGATIVE_INFINITY,
  }
}

/**
 * Chooses the region of the leader; SPEC.md has the invariants P1 to P10. It returns at most one effect: a move. The
 * caller performs it and reports the end with `ended`. A lost report counts as a failure after `moveMsMax`.
 */
export function step(
  state: PlacementState,
  event: PlacementEvent,
): readonly [PlacementState, readonly PlacementMove[]] {
  if (event.kind === 'ended') return [ended(state, event.atMs, event.moved), []]
  const { atMs, world } = event
  const next = observe(state, atMs, world)
  const assessment = judge(next, atMs, world)
  const { decision, reason, worthSince } = assessment
  const decidedAtMs = decision === state.decision ? state.decidedAtMs : atMs
  const judged = { ...next, worthSince, decision, reason, decidedAtMs }
  if (assessment.target === undefined || world.leader === undefined) return [judged, []]
  const move: PlacementMove = { kind: 'move', source: world.leader, target: assessment.target, reason }
  return [{ ...judged, moving: true, lastMove: { ...move, atMs } }, [move]]
}

function ended(state: PlacementState, atMs: number, moved: boolean): PlacementState {
  if (!state.moving) return state
  const { retryMs, cooldownMs } = state.options
  if (moved) {
    // An observation from before the move must not cause a second one.
    return { ...state, moving: false, failures: 0, restUntilMs: atMs + cooldownMs, retryAtMs: atMs + retryMs }
  }
  const retryAtMs = atMs + Math.min(cooldownMs, retryMs * 2 ** state.failures)
  // Nothing moved, so no cool-down is needed. If the leader did move, `observe` will notice it.
  return { ...state, moving: false, failures: state.failures + 1, retryAtMs }
}

/** Updates the state from an observation: time, leader, preference and the current attempt. */
function observe(state: PlacementState, atMs: number, world: PlacementWorld): PlacementState {
  const { seen, options, lastMove } = state
  if (seen !== undefined && atMs < seen.atMs) throw new Error('assertion: the clock of the placement went backwards')
  const { leader, preferred } = world
  const ground = fixedRegion(world) ?? `by ${world.objective.kind}`
  const now: Seen = { atMs, leader, preferred, ground }
  let next: PlacementState = { ...state, seen: now }
  const isSame = leader === seen?.leader && ground === seen?.ground
  const unbroken = isSame && seen !== undefined && atMs - seen.atMs <= options.gapMsMax
  if (!unbroken) next = { ...next, worthSince: new Map() }
  if (preferred !== seen?.preferred) next = { ...next, asked: preferred !== undefined }
  if (leader === preferred) next = { ...next, asked: false }
  const arrived = leader !== undefined && leader === lastMove?.target && leader !== seen?.leader
  if (arrived) return { ...ended({ ...next, moving: true }, atMs, true), seen: now }
  if (next.moving && lastMove !== undefined && atMs - lastMove.atMs > options.moveMsMax) return ended(next, atMs, false)
  return next
}

interface Assessment {
  readonly decision: string
  readonly reason: string
  readonly worthSince: ReadonlyMap<string, number>
  readonly target?: string
}

const NONE: ReadonlyMap<string, number> = new Map()

function judge(state: PlacementState, atMs: number, world: PlacementWorld): Assessment {
  const { leader } = world
  const wait = (reason: string, worthSince = NONE): Assessment => ({ decision: 'wait', reason, worthSince })
  if (state.moving && state.lastMove !== undefined) {
    return { decision: `moving to ${state.lastMove.target}`, reason: state.lastMove.reason, worthSince: NONE }
  }
  if (leader === undefined) return wait('the leader is not known')
  if (!world.voters.has(leader)) return wait(`the leader's region ${leader} is not among the voters`)

  const all = candidates(world)
  const safe = all.filter(({ region, obstacle }) => region !== leader && obstacle === '')
  const fixed = fixedRegion(world)
  const place = safe.find(({ region }) => region === fixed)
  if (world.voters.get(leader) === 'draining') {
    const target = place ?? safe[0]
    if (target === undefined)
      return wait(`${leader} is draining, but no other voter can lead: ${obstacles(all, leader)}`)
    const reason = `${leader} is draining; ${target.region} is ${target === place ? 'the requested region' : 'the cheapest that can lead'}`
    if (atMs < state.retryAtMs) return wait(`${reason}; trying again in ${seconds(state.retryAtMs - atMs)}`)
    return { decision: `move to ${target.region}`, reason, worthSince: NONE, target: target.region }
  }

  const stay = (reason: string): Assessment => ({ decision: `stay in ${leader}`, reason, worthSince: NONE })
  if (fixed === leader) return stay(`${leader} is the requested region`)
  if (place !== undefined) return whenHeld(state, atMs, [place], `${place.region} is the requested region`, state.asked)

  const assessment = byCost(state, atMs, all, leader, world)
  if (fixed === undefined) return assessment
  const obstacle = all.find(({ region }) => region === fixed)?.obstacle ?? 'it is not a voter'
  return { ...assessment, reason: `${fixed} is the requested region, but ${obstacle}; ${assessment.reason}` }
}

function byCost(
  state: PlacementState,
  atMs: number,
  all: readonly Candidate[],
  leader: string,
  world: PlacementWorld,
): Assessment {
  const { hysteresisShare, hysteresisMs } = state.options
  const stay = (reason: string): Assessment => ({ decision: `stay in ${leader}`, reason, worthSince: NONE })
  const unknown = unknownRtts(world)
  if (unknown.length > 0) return stay(`round trips are unknown or too old: ${listed(unknown)}`)
  const currentMs = all.find(({ region }) => region === leader)?.costMs
  if (currentMs === undefined) return stay(`the cost of ${leader} is unknown`)

  const marginMs = Math.max(hysteresisShare * currentMs, hysteresisMs)
  const costs = (candidate: Candidate): string =>
    `${candidate.region} would cost ${ms(candidate.costMs)} instead of ${ms(currentMs)}`
  const cheaper = all
    .filter(({ costMs }) => costMs !== undefined && costMs < currentMs)
    .map((each) => (world.witnesses?.has(each.region) === true ? { ...each, obstacle: 'it is a witness' } : each))
  const worth = cheaper.filter(({ costMs, obstacle }) => obstacle === '' && (costMs ?? NaN) <= currentMs - marginMs)
  const [best] = worth
  if (best !== undefined) return whenHeld(state, atMs, worth, costs(best), false)
  const [first] = cheaper
  if (first === undefined) return stay(`${leader} is the cheapest at ${ms(currentMs)}`)
  if (first.obstacle !== '') return stay(`${costs(first)}, but ${first.obstacle}`)
  return stay(`${costs(first)}; that saves less than ${ms(marginMs)}`)
}

/**
 * Moves to the best candidate that is worth a move, if it has been worth it for long enough and the cool-down is over.
 */
function whenHeld(
  state: PlacementState,
  atMs: number,
  worth: readonly Candidate[],
  reason: string,
  atOnce: boolean,
): Assessment {
  const worthSince = new Map(worth.map(({ region }) => [region, state.worthSince.get(region) ?? atMs]))
  const [target] = worthSince.keys()
  if (target === undefined) throw new Error('assertion: nothing is worth a move')
  const holdMs = atOnce ? 0 : (worthSince.get(target) ?? atMs) + state.options.holdMs - atMs
  const restMs = Math.max(state.retryAtMs, atOnce ? state.retryAtMs : state.restUntilMs) - atMs
  if (holdMs <= 0 && restMs <= 0) return { decision: `move to ${target}`, reason, worthSince, target }
  const why = holdMs >= restMs ? 'this must hold for' : 'the last move or attempt is recent; wait'
  return { decision: 'wait', reason: `${reason}; ${why} ${seconds(Math.max(holdMs, restMs))} more`, worthSince }
}

const ms = (value: number | undefined): string => `${(value ?? NaN).toFixed(1)} ms`
const seconds = (value: number): string => `${Math.ceil(value / 1000)} s`

const PAIRS_SHOWN_MAX = 4

const listed = (pairs: readonly string[]): string => firstOf(pairs, PAIRS_SHOWN_MAX)

const obstacles = (all: readonly Candidate[], leader: string): string =>
  all
    .filter(({ region }) => region !== leader)
    .map(({ region, obstacle }) => `${region}: ${obstacle}`)
    .join('; ')
