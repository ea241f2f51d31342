import { untilView } from '@meridian/global'
import type { GlobalView, JobKind, OwnershipService } from '@meridian/global'
import { aborted, withTimeLimit } from '@meridian/loop'
import type { DutyReport } from '@meridian/loop'
import { SurveyServiceDefinition, TextServiceDefinition } from '@meridian/protocol'
import type { RolloutCounts, SurveyRegionRequest, SurveyRegionResponse } from '@meridian/protocol'
import type { RegionView } from '@meridian/region'
import { clientOf } from '@meridian/rpc'
import type { Channel, ChannelPool } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { isRollingOut, MeridianError, revision, SUBJECT_PREFIX, subjectKey } from '@meridian/topology'
import type { RegionId, SubjectRecord } from '@meridian/topology'
import { anyServer } from '../any-server.ts'
import { rolloutKind } from './rollout-job.ts'
import type { AskRegion, RolloutJobSources } from './rollout-job.ts'
import { OrderRelay } from './order-relay.ts'
import { RelayedOrders } from './relayed-orders.ts'
import { surveyOf } from './survey.ts'
import { TargetBoard } from './target-board.ts'
import { TextStore } from './text-store.ts'

const SURVEY_MS = 3000
const TEXTS_MS = 8000
const AGAIN_MS = 2000
const NO_LIST = { list: '', after: '', limit: 0, state: '' }

export interface RolloutSources extends Omit<RolloutJobSources, 'versions' | 'ask'> {
  readonly region: RegionId
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly regionStore: Store
  readonly regionView: Pick<RegionView, 'nodes' | 'nodeRecords' | 'pages'>
  readonly pool: Pick<ChannelPool, 'channel'>
  readonly wallMs: () => number
}

const newestOf = ({ subjects }: Pick<GlobalView, 'subjects'>): string[] =>
  [...subjects.values()].flatMap(({ wanted }) => wanted.digest || [])

/** The part of a server that rolls out versions. Without a subject it has no timer, and makes no call. */
export class Rollouts {
  readonly texts: TextStore
  readonly kind: JobKind
  readonly relay: OrderRelay
  readonly relayed: RelayedOrders
  readonly #sources: RolloutSources
  /** Versions whose texts are all stored here. */
  readonly #held = new Set<string>()
  #board: TargetBoard | undefined

  constructor(sources: RolloutSources) {
    const { region: own, globalView: view, regionStore: store, ownership, wallMs } = sources
    this.#sources = sources
    this.relay = new OrderRelay(sources)
    this.relayed = new RelayedOrders(sources.clock)
    this.texts = new TextStore({
      store,
      wallMs,
      elsewhere: (request, signal) =>
        [...view.regions.keys()]
          .filter((region) => region !== own)
          .map((region) =>
            this.#call(region, (channel) =>
              clientOf(TextServiceDefinition, channel).getTexts(request, { timeoutMs: TEXTS_MS, signal }),
            ),
          ),
      named: async (signal) => {
        await ownership.catchUp(signal)
        const isUnknown = view.isRestoring || view.unreadable.keys().some((key) => key.startsWith(SUBJECT_PREFIX))
        return isUnknown ? undefined : newestOf(view)
      },
    })
    this.kind = rolloutKind({ ...sources, versions: this.texts.versions, ask: this.ask })
  }

  /** Asks the controller of a region. */
  readonly ask: AskRegion = (region, request, signal) =>
    this.#call(region, (channel) =>
      clientOf(SurveyServiceDefinition, channel).surveyRegion(
        { ...NO_LIST, ...request },
        { timeoutMs: SURVEY_MS, signal },
      ),
    )

  /** Undefined unless this server is the controller. */
  get board(): TargetBoard | undefined {
    return this.#board
  }

  /** The targets of this region by state. Undefined unless this server is the controller. */
  counts(record: SubjectRecord): RolloutCounts | undefined {
    return this.#board && surveyOf(this.#sources, record, this.#board.targets(record), NO_LIST).counts
  }

  async survey(board: TargetBoard, request: SurveyRegionRequest, signal: AbortSignal): Promise<SurveyRegionResponse> {
    const { globalView: view, clock } = this.#sources
    if (view.revision < request.revision)
      await withTimeLimit(
        clock,
        SURVEY_MS,
        (late) => view.mirror.waitFor(revision(request.revision), late),
        signal,
      ).catch(() => {
        throw new MeridianError('UNAVAILABLE', 'the controller is behind the global tier')
      })
    const record = view.subjects.get(request.subject)
    if (record === undefined) throw new MeridianError('OPERATION_UNKNOWN', 'this subject has had no rollout')
    if (board.isSettling(record))
      throw new MeridianError('UNAVAILABLE', 'its controller is new, and waits for the applications to connect')
    return {
      ...surveyOf(this.#sources, record, board.targets(record), request),
      revision: view.record(subjectKey(record.subject))?.modRevision ?? 0n,
      hasTexts: this.#held.has(record.wanted.digest),
    }
  }

  /** For the controller: gives orders and keeps reports, until `signal` aborts. */
  async lead(signal: AbortSignal): Promise<void> {
    using board = new TargetBoard(this.#sources)
    this.#board = board
    await aborted(signal)
    if (this.#board === board) this.#board = undefined
  }

  /** For the controller: copies the texts of all subjects here, and deletes others, whenever a rollout begins or ends. */
  async keepTexts(signal: AbortSignal, report: DutyReport): Promise<void> {
    const { globalView: view, clock } = this.#sources
    const mark = (): string =>
      [...view.subjects.values()].map((each) => `${each.wanted.digest} ${isRollingOut(each)}`).join()
    this.#held.clear()
    for (let kept = ''; ;) {
      let seen: unknown
      await untilView(view, () => seen !== (seen = view.subjects) && mark() !== kept, signal)
      if (signal.aborted) return
      const [now, newest] = [mark(), newestOf(view)]
      const errors: unknown[] = []
      const failed = (error: unknown): void => void errors.push(error)
      for (const digest of this.#held) if (!newest.includes(digest)) this.#held.delete(digest)
      for (const digest of newest.filter((each) => !this.#held.has(each)))
        await this.texts.hold(digest, signal).then(() => this.#held.add(digest), failed)
      await this.texts.collect(signal).catch(failed)
      if (errors.length === 0) {
        kept = now
        report.worked()
      } else if (!signal.aborted) {
        report.failed(errors[0])
        await clock.sleep(AGAIN_MS, signal).catch(() => {})
      }
    }
  }

  #call<Answer>(region: RegionId, call: (channel: Channel) => Promise<Answer>): Promise<Answer> {
    const { globalView: view, pool } = this.#sources
    return anyServer(region, view.regions.get(region)?.servers ?? [], (address) => call(pool.channel(address)))
  }
}
