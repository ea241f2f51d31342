import { LoopScope } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { Leadership, Store } from '@meridian/store'
import { candidates, Demand, initialPlacement, step, Surplus } from '@meridian/tax'
import type {
  Candidate,
  Objective,
  PlacementEvent,
  PlacementMove,
  PlacementOptions,
  PlacementState,
  PlacementWorld,
  RttMatrix,
} from '@meridian/tax'
import { isMeridianError } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { readDrainingRegions } from '../takeover/draining-regions.ts'
import { readLastMove, writeLastMove } from './last-move.ts'
import { PREFERENCE_KEY, preferenceIn, readLeaderPreference } from './leader-preference.ts'
import { VoterWatch } from './voters.ts'
import type { Voters } from './voters.ts'

const LOOK_EVERY_MS = 2000

export interface LeaderPlacerOptions {
  readonly store: Store
  /** Without it, each look reads the preferred region and the drained ones from the store. */
  readonly view?: Pick<GlobalView, 'record' | 'drained'>
  /** Region of a voter by the name of its member. */
  readonly regionOf: (memberName: string) => string | undefined
  /** Whether a voter's region has no servers, and so no clients. By default, no region is a witness. */
  readonly isWitness?: (region: string) => boolean
  readonly matrix: RttMatrix
  /** Records the commits of all regions at G, and their times above the floors, until the signal aborts. */
  readonly collectDemand: (demand: Demand, surplus: Surplus, signal: AbortSignal) => Promise<void>
  readonly objective: Objective
  /** The options that operators can set. */
  readonly placement: Pick<PlacementOptions, 'hysteresisShare' | 'hysteresisMs' | 'holdMs' | 'cooldownMs'>
  readonly clock: Clock
  /** Wall clock, ms, for records that the next leader reads. */
  readonly wallMs: () => number
  readonly log: Logger
}

export interface LeaderExplanation {
  readonly objective: Objective
  readonly leader: string | undefined
  readonly preferred: string | undefined
  readonly candidates: readonly Candidate[]
  /** Time of commits above their floors, ms, the same for all candidates. Undefined before the first measurement. */
  readonly surplusMs: number | undefined
  readonly decision: string
  readonly reason: string
  /** Time since the decision last changed, ms. */
  readonly decidedMs: number
  readonly placement: PlacementOptions
}

/**
 * Moves the leader of G to where commits cost least, by etcd's own leadership transfer. It looks every two seconds, and the
 * pure placement of `tax` decides. Two placers do no harm: at worst they move the leader twice.
 */
export class LeaderPlacer {
  readonly #options: LeaderPlacerOptions
  #placing: { readonly world: PlacementWorld; readonly state: PlacementState } | undefined
  #surplus = new Surplus()

  constructor(options: LeaderPlacerOptions) {
    this.#options = options
  }

  /** Undefined unless this server is the placer and has looked once. */
  explanation(): LeaderExplanation | undefined {
    if (this.#placing === undefined) return undefined
    const { world, state } = this.#placing
    return {
      objective: world.objective,
      leader: world.leader,
      preferred: world.preferred,
      candidates: candidates(world),
      surplusMs: this.#surplus.ms,
      decision: state.decision,
      reason: state.reason,
      // Before its first decision, a placer has no time of a decision.
      decidedMs: Number.isFinite(state.decidedAtMs) ? this.#options.clock.nowMs() - state.decidedAtMs : 0,
      placement: state.options,
    }
  }

  /** Places the leader until `signal` aborts. See `Duty`. */
  async lead(leadership: Leadership, signal: AbortSignal): Promise<void> {
    const { clock, log, collectDemand, regionOf } = this.#options
    const demand = new Demand({ nowMs: () => clock.nowMs() })
    const surplus = new Surplus()
    this.#surplus = surplus
    const watch = new VoterWatch(regionOf)
    await using scope = new LoopScope(log)
    scope.start('demand', (ended) => collectDemand(demand, surplus, AbortSignal.any([signal, ended])))
    let state: PlacementState | undefined
    while (!signal.aborted) {
      try {
        state ??= await this.#initial(signal)
        state = await this.#look(state, watch, demand, leadership, signal)
      } catch (error) {
        if (signal.aborted) break
        if (!isMeridianError(error)) throw error
        log.debug({ err: error }, 'the voters of the global tier could not be read')
      }
      await clock.sleep(LOOK_EVERY_MS, signal).catch(() => {})
    }
    this.#placing = undefined
  }

  async #initial(signal: AbortSignal): Promise<PlacementState> {
    const { store, clock, wallMs, placement } = this.#options
    const movedWallMs = await readLastMove(store, signal)
    const agoMs = movedWallMs === undefined ? undefined : Math.max(0, wallMs() - movedWallMs)
    return initialPlacement(placement, agoMs === undefined ? undefined : clock.nowMs() - agoMs)
  }

  async #look(
    before: PlacementState,
    watch: VoterWatch,
    demand: Demand,
    leadership: Leadership,
    signal: AbortSignal,
  ): Promise<PlacementState> {
    const { store, view, clock, matrix, objective, isWitness } = this.#options
    const [members, preferred, draining] = await Promise.all([
      store.members(signal),
      view === undefined ? readLeaderPreference(store, signal) : Promise.try(preferenceIn, view.record(PREFERENCE_KEY)),
      view?.drained ?? readDrainingRegions(store, signal),
    ])
    const voters = watch.look(members, draining)
    const regions = [...voters.health.keys()]
    const witnesses = new Set(regions.filter((region) => isWitness?.(region) === true))
    const world: PlacementWorld = {
      voters: voters.health,
      leader: voters.leader,
      witnesses,
      demand: demand.shares(
        regions.filter((region) => !witnesses.has(region) && voters.health.get(region) !== 'missing'),
      ),
      rtt: matrix.lookupFresh,
      objective,
      preferred,
    }
    const rested = movedByOthers(before, world)
    const event: PlacementEvent = { kind: 'observed', atMs: clock.nowMs(), world }
    const [state, moves] = step(rested ? restingFrom(before, event.atMs) : before, event)
    this.#placing = { world, state }
    if (rested) await this.#remember(leadership, signal)
    let moved = state
    for (const move of moves) moved = await this.#move(move, moved, voters, leadership, signal)
    this.#placing = { world, state: moved }
    return moved
  }

  async #move(
    move: PlacementMove,
    state: PlacementState,
    voters: Voters,
    leadership: Leadership,
    signal: AbortSignal,
  ): Promise<PlacementState> {
    const { store, clock, log } = this.#options
    const memberId = voters.memberOf.get(move.target)
    if (memberId === undefined) throw new Error(`assertion: ${move.target} is placed without being a voter`)
    const { source, target, reason } = move
    const startedMs = clock.nowMs()
    let ended = true
    try {
      await store.moveLeader(memberId, signal)
      log.info({ source, target, reason, tookMs: Math.round(clock.nowMs() - startedMs) }, 'global leader moved')
      await this.#remember(leadership, signal)
    } catch (error) {
      if (!isMeridianError(error)) throw error
      log.warn({ err: error, source, target }, 'global leader not moved')
      ended = false
    }
    return step(state, { kind: 'ended', atMs: clock.nowMs(), moved: ended })[0]
  }

  /** Best effort: a placer that does not know of the last move may only move the leader too early. */
  async #remember(leadership: Leadership, signal: AbortSignal): Promise<void> {
    try {
      await writeLastMove(this.#options.store, leadership, this.#options.wallMs(), signal)
    } catch (error) {
      if (!isMeridianError(error)) throw error
      this.#options.log.debug({ err: error }, 'the time of the move was not stored')
    }
  }
}

/** The leader changed although the old one is healthy. So an operator moved it, and the placer must not undo that at once. */
function movedByOthers({ seen, moving, lastMove }: PlacementState, { leader, voters }: PlacementWorld): boolean {
  if (seen?.leader === undefined || leader === undefined || leader === seen.leader) return false
  if (moving && leader === lastMove?.target) return false
  if (leader === lastMove?.target && lastMove.source === seen.leader) return false
  return voters.get(seen.leader) === 'healthy'
}

function restingFrom(state: PlacementState, atMs: number): PlacementState {
  return { ...state, restUntilMs: Math.max(state.restUntilMs, atMs + state.options.cooldownMs) }
}
