import { asApplied, untilView } from '@meridian/global'
import type { GlobalView, JobKind, JobRun, JobStep } from '@meridian/global'
import type { Clock } from '@meridian/loop'
import type { SurveyRegionRequest, SurveyRegionResponse } from '@meridian/protocol'
import type { Guard } from '@meridian/store'
import {
  isMeridianError,
  isRollingOut,
  keyspaceOfSubject,
  rangeIsOpen,
  subjectCodec,
  subjectKey,
  versionText,
} from '@meridian/topology'
import type { RegionId, SubjectRecord, Versions } from '@meridian/topology'
import type { SchemaGate } from '../nodes/schema-gate.ts'
import { decide, isBusy, shortened, totalOf } from './decide.ts'
import type { Facts, Survey } from './decide.ts'
import { steer } from './steer.ts'

export const ROLLOUT = 'rollout'
/** Limits of the pause between two surveys, ms. It grows with the age of the stage. */
const [PAUSE_MS_MIN, PAUSE_MS_MAX] = [20, 1000]
const NOTE_CHARS_MAX = 500

export type AskRegion = (
  region: RegionId,
  request: Pick<SurveyRegionRequest, 'subject' | 'revision'> & Partial<SurveyRegionRequest>,
  signal: AbortSignal,
) => Promise<SurveyRegionResponse>

export interface RolloutJobSources {
  readonly globalView: GlobalView
  readonly versions: Versions
  readonly ask: AskRegion
  /** True if the region has stopped renewing its lease. Nobody waits for its answer then. */
  readonly isLost: (region: RegionId) => boolean
  readonly schemaGate: SchemaGate
  readonly clock: Clock
}

/** In the order of their names. A witness has no servers. */
export const servedRegions = ({ regions }: Pick<GlobalView, 'regions'>): RegionId[] =>
  [...regions.values()].flatMap(({ region, servers }) => (servers.length === 0 ? [] : region)).toSorted()

/** Writes the subject's record with that of its job. It fails if the subject's has changed since the view showed it. */
export function stepTo(
  view: Pick<GlobalView, 'record'>,
  record: SubjectRecord,
  guards: readonly Guard[] = [],
): JobStep {
  const { subject, state, stage, next, wave, waves, canary } = record
  const key = subjectKey(subject)
  const note = shortened(record.note, NOTE_CHARS_MAX)
  const where =
    stage !== 'expand'
      ? ''
      : wave === 0
        ? canary && `, canary ${canary}`
        : `, wave ${wave} of ${waves.length}: ${waves[wave - 1]}`
  return {
    phase: state === 'running' ? stage : state,
    note: note || versionText(next) + where,
    guards: [asApplied(view, key), ...guards],
    operations: [{ kind: 'put', key, value: subjectCodec.encode({ ...record, note }) }],
  }
}

export function rolloutKind(sources: RolloutJobSources): JobKind {
  const { globalView: view } = sources
  return {
    name: ROLLOUT,
    abortStep: ({ order, operation }, reason) => {
      const record = view.subjects.get(order['subject'] ?? '')
      if (record?.operation !== operation) return { phase: 'aborted', note: reason }
      const next = steer(record, 'abort', reason)
      return next && stepTo(view, next)
    },
    run: (job) => drive(sources, job),
  }
}

async function drive(
  sources: RolloutJobSources,
  { record: { order, operation }, commit, signal }: JobRun,
): Promise<void> {
  const { globalView: view, schemaGate, versions, clock } = sources
  const subject = order['subject'] ?? ''
  const keyspace = keyspaceOfSubject(subject)
  const observer = new Observer(sources)
  let pending: Facts['pending'] | undefined
  for (;;) {
    signal.throwIfAborted()
    const record = view.subjects.get(subject)
    const isCurrent = (): boolean => view.subjects.get(subject) === record
    if (record?.operation !== operation) return commit({ phase: 'aborted', note: `${subject} was deleted` })
    if (!isRollingOut(record)) return
    if (record.state !== 'running') {
      observer.forget()
      await untilView(view, () => !isCurrent(), signal)
      continue
    }
    // A rollback must not depend on texts: their loss may be the reason for it.
    if (record.stage !== 'revert')
      pending ??= await versions.history(record.wanted.digest, record.active.number, signal)
    const seen = await observer.look(record, signal)
    const owners =
      keyspace && record.stage === 'active'
        ? view.ranges
            .list(keyspace)
            .filter(rangeIsOpen)
            .map(({ owner }) => owner)
        : []
    const facts = { ...seen, pending: pending ?? [], owners }
    let next = decide(record, facts)
    let guards: readonly Guard[] = []
    if (keyspace !== undefined && next !== undefined && next.active !== record.active) {
      const gate = await schemaGate(keyspace, { version: record.next.number, digest: record.next.digest }, signal)
      if ('guards' in gate) ({ guards } = gate)
      else next = decide(record, { ...facts, ...gate })
    }
    try {
      if (next !== undefined && isCurrent()) await commit(stepTo(view, next, guards))
    } catch (error) {
      // Another commit came first. A new run would begin the soak time again.
      if (!isMeridianError(error, 'RANGE_BUSY')) throw error
    }
    if (isCurrent()) await clock.sleep(Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, observer.stageMs / 10)), signal)
  }
}

/** Asks the regions, and measures for how long their answers have held. A new driver measures from the beginning. */
class Observer {
  readonly #sources: RolloutJobSources
  /** Since when each condition holds. */
  readonly #since = new Map<string, number>()
  /** Regions that are passed over are asked aside, so that they delay no round. */
  readonly #aside = new Map<RegionId, 'asked' | 'back'>()
  #stage = ''

  constructor(sources: RolloutJobSources) {
    this.#sources = sources
  }

  get stageMs(): number {
    return this.#heldMs('stage', true)
  }

  forget(): void {
    this.#since.clear()
  }

  async look(record: SubjectRecord, signal: AbortSignal): Promise<Omit<Facts, 'pending' | 'owners'>> {
    const { globalView: view, isLost } = this.#sources
    const stage = [record.stage, record.wave, record.next.digest, record.attempt].join()
    if (stage !== this.#stage) for (const condition of ['stage', 'silent', 'calm']) this.#since.delete(condition)
    this.#stage = stage
    const regions = servedRegions(view)
    const answers = await Promise.all(regions.map((region) => this.#survey(record, region, signal)))
    const surveys = new Map<RegionId, Survey>()
    const unanswered: Facts['unanswered'][number][] = []
    for (const [at, region] of regions.entries()) {
      const answer = answers[at]
      const awayMs = this.#heldMs(`away ${region}`, answer === undefined)
      if (answer !== undefined) surveys.set(region, answer)
      else unanswered.push({ region, isLost: awayMs >= record.rules.patienceMs || isLost(region) })
    }
    const silentMs = this.#heldMs('silent', totalOf(surveys.values(), 'silent') > 0)
    const isComplete = unanswered.every(({ region }) => record.without.includes(region))
    const calmMs = this.#heldMs('calm', isComplete && !isBusy(record, { surveys, silentMs }))
    return { surveys, unanswered, silentMs, calmMs }
  }

  async #survey(
    { subject, without }: SubjectRecord,
    region: RegionId,
    signal: AbortSignal,
  ): Promise<Survey | undefined> {
    const { globalView: view, ask } = this.#sources
    const asked = () => ask(region, { subject, revision: view.record(subjectKey(subject))?.modRevision ?? 0n }, signal)
    if (without.includes(region) && this.#aside.get(region) !== 'back') {
      if (!this.#aside.has(region)) {
        this.#aside.set(region, 'asked')
        void asked().then(
          () => this.#aside.set(region, 'back'),
          () => this.#aside.delete(region),
        )
      }
      return undefined
    }
    const answer = await asked().catch(() => undefined)
    if (answer?.counts !== undefined) return { ...answer, counts: answer.counts }
    this.#aside.delete(region)
    return undefined
  }

  #heldMs(condition: string, holds: boolean): number {
    const nowMs = this.#sources.clock.nowMs()
    const sinceMs = holds ? (this.#since.get(condition) ?? nowMs) : nowMs
    if (holds) this.#since.set(condition, sinceMs)
    else this.#since.delete(condition)
    return nowMs - sinceMs
  }
}
