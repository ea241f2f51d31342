// The state machine of a rollout, which takes a new version of a subject (a schema, or parameters) to all its targets (nodes,
// or applications). rollout-job.ts surveys the regions, calls `decide`, and stores the record that it returns. The stages are:
// - `check`: each target says whether it could apply the version.
// - `expand`: targets apply what can be taken back: first one canary, then one region (a wave) after another. Each wave must
//   stay healthy for `soakMs`. Then the gate, a single commit, makes the version active. Before it, `revert` can undo it.
// - `active`: targets serve the version, and remove nothing yet.
// - `contract`: targets finish the version, and remove what only the former one needed.
//
// The record (`SubjectRecord`) has three versions: `active` has passed the gate, `next` is on its way there, and `wanted` is
// the last one to reach. The stages repeat until `active` is `wanted`. `waves` lists the regions in order, and `wave` counts
// those that have been told to expand. `without` lists the lost regions that the rollout passes over.
//
// A target gets an order, the request to reach a stage, and is then working, done, failed or silent (it does not report).
// `rules.patienceMs` is how long the rollout waits for a silent target or region.
import type { RolloutCounts, SurveyRegionResponse } from '@meridian/protocol'
import { counted, cutText, keyspaceOfSubject, versionText } from '@meridian/topology'
import type { RegionId, StoredVersion, SubjectRecord, Version } from '@meridian/topology'

/**
 * One region's report: how many targets are in each state, why some have failed or are silent, and which one could be the
 * canary. `hasTexts` means that the region has stored all texts of the wanted version, such as a schema's SQL.
 */
export type Survey = Pick<SurveyRegionResponse, 'hasTexts' | 'canary' | 'failures' | 'silences'> & {
  readonly counts: RolloutCounts
}

/** What the rollout's job has found out about the present stage. */
export interface Facts {
  /** The states of the targets in each region that has answered. */
  readonly surveys: ReadonlyMap<RegionId, Survey>
  /** The regions that have not answered. `isLost`: the rollout has waited long enough, and goes on without that region. */
  readonly unanswered: readonly { readonly region: RegionId; readonly isLost: boolean }[]
  /** For how long some target has been silent, ms. */
  readonly silentMs: number
  /** For how long no target has been working, ms. */
  readonly calmMs: number
  /** The versions above the one that was active at the start, up to the wanted one. */
  readonly pending: readonly StoredVersion[]
  /** In the stage `active`: the regions that own tenants with data in the schema's keyspace, the database that it is for. */
  readonly owners: readonly RegionId[]
  /** Why some range of tenants could still be served without the next version, which keeps the gate shut. Absent: none could. */
  readonly uncovered?: string
}

const CAUSES_MAX = 3

export const isBeforeGate = ({ stage }: SubjectRecord): boolean => stage !== 'active' && stage !== 'contract'

export const totalOf = (surveys: Iterable<Survey>, state: keyof RolloutCounts): number =>
  [...surveys].reduce((sum, { counts }) => sum + counts[state], 0)

/** How many targets of a region have been given the order of the present stage. */
const orderedIn = ({ counts }: Survey): number => counts.done + counts.working + counts.failed + counts.silent

/** Whether a target has an order without an outcome. One that has been silent for too long has failed. */
export const isBusy = ({ rules }: SubjectRecord, { surveys, silentMs }: Pick<Facts, 'surveys' | 'silentMs'>): boolean =>
  totalOf(surveys.values(), 'working') > 0 || (totalOf(surveys.values(), 'silent') > 0 && silentMs < rules.patienceMs)

/**
 * Returns the next record of a running rollout, or undefined if it has to wait. It first accounts for regions that do not
 * answer, then for failed targets, and advances the stage only when no target is busy.
 */
export function decide(record: SubjectRecord, facts: Facts): SubjectRecord | undefined {
  const { stage, rules, wave, waves } = record
  // A region is passed over once it is lost, and for as long as it does not answer. Any other silent region is waited for.
  const without = facts.unanswered.flatMap(({ region, isLost }) =>
    isLost || record.without.includes(region) ? region : [],
  )
  if (without.toSorted().join() !== record.without.join()) return { ...record, without: without.toSorted() }
  if (facts.unanswered.length > without.length || facts.surveys.size === 0) return undefined

  const surveys = [...facts.surveys.values()]
  const ordered = surveys.reduce((sum, each) => sum + orderedIn(each), 0)
  const isOverdue = facts.silentMs >= rules.patienceMs
  const failed = totalOf(surveys, 'failed') + (isOverdue ? totalOf(surveys, 'silent') : 0)
  const failure = (): string => {
    const causes = surveys.flatMap(({ failures, silences }) => (isOverdue ? [...failures, ...silences] : failures))
    return `${failed} of ${counted(ordered, 'target')} failed: ${causesText(causes)}`
  }
  const isSchema = keyspaceOfSubject(record.subject) !== undefined
  // Whether the share `rules.failuresPerMillion` of the targets may fail. None may as the canary (wave 0), in a revert, or after
  // the gate of a schema.
  const allowsShare = stage === 'check' || (stage === 'expand' ? wave > 0 : stage !== 'revert' && !isSchema)
  const isBusyNow = isBusy(record, facts)
  // A failed check ends the rollout, and with it the other checks. So they finish first.
  if (failed * 1e6 > (allowsShare ? rules.failuresPerMillion * ordered : 0))
    return stage === 'check' && isBusyNow ? undefined : failing(record, failure())
  if (isBusyNow) return undefined

  const hasSoaked = ordered === 0 || facts.calmMs >= rules.soakMs
  // The soak is the time for which the targets must stay healthy. If something still blocks the rollout `patienceMs` after it,
  // the rollout fails.
  const isTired = facts.calmMs >= rules.soakMs + rules.patienceMs
  // The record for going on. `note` is the message for the operator, which each advance clears.
  const going = { ...record, note: '' }
  switch (stage) {
    case 'check':
      // `checkOnly` is a dry run. Otherwise wait until each region has the version's texts.
      if (rules.checkOnly) return ended(record, 'done', `${versionText(record.next)} passed the check`)
      return surveys.every(({ hasTexts }) => hasTexts) ? firstWave(going, facts.surveys) : undefined
    case 'expand': {
      // No target has the order, so the canary is gone. Go back to the check, which chooses another one.
      if (ordered === 0 && wave < waves.length) return { ...going, stage: 'check' }
      if (!hasSoaked) return undefined
      if (wave < waves.length) return { ...going, wave: wave + 1 }
      // The waves tolerate some failures, but a schema becomes active only if every target has it.
      if (isSchema && failed > 0) return failing(record, `the gate stays shut: ${failure()}`)
      const gap = facts.uncovered
      if (gap === undefined) return throughGate(going, facts.pending)
      return isTired ? failing(record, `the gate stays shut: ${gap}`) : undefined
    }
    case 'active': {
      // A lost region that owns ranges may still serve the former version, so nothing may be removed. A failover ends the wait.
      const lost = record.without.find((region) => facts.owners.includes(region))
      if (lost === undefined) return hasSoaked ? { ...going, stage: 'contract' } : undefined
      return isTired ? failing(record, `${lost} owns ranges, and has not said that it saw the gate`) : undefined
    }
    case 'contract':
      if (record.active.digest !== record.wanted.digest) return nextVersion(going, facts.pending)
      return ended(record, 'done', failed > 0 ? failure() : '')
    case 'revert':
      return ended(record, 'aborted', record.note)
  }
}

/** Each cause once, after the targets that have it. @param causes `TARGET: why` */
function causesText(causes: readonly string[]): string {
  const split = causes.map((each) => /^(.*?): (.*)$/s.exec(each) ?? ['', '', each])
  return [...Map.groupBy(split, ([, , why]) => why)]
    .slice(0, CAUSES_MAX)
    .map(
      ([why, same]) =>
        `${same
          .slice(0, CAUSES_MAX)
          .map(([, target]) => target)
          .join(', ')}: ${why}`,
    )
    .join('; ')
}

/** Shortens a text at the end of a word, and adds an ellipsis. */
export const shortened = (text: string, length: number): string =>
  text.length <= length ? text : `${cutText(text, length - 1).replace(/(?<=\s)\S{1,40}$/, '')}…`

/** Begins the check of the version after the active one. With `rules.oneStep`, it goes to the wanted version at once. */
export function nextVersion(record: SubjectRecord, pending: readonly Version[]): SubjectRecord {
  const { active, wanted, rules } = record
  const following = rules.oneStep ? undefined : pending.find((each) => each.number === active.number + 1)
  const { number, digest, label } = following ?? wanted
  return { ...record, next: { number, digest, label }, stage: 'check', waves: [], wave: 0, canary: '' }
}

/** Begins the stage `expand`: puts the regions in order, and chooses the canary. In wave 0, only the canary has the order. */
function firstWave(record: SubjectRecord, surveys: Facts['surveys']): SubjectRecord {
  const withTargets = [...surveys].flatMap(([region, survey]) => (orderedIn(survey) > 0 ? region : []))
  // The regions that the operator has named (`rules.regions`) come first, and the others follow by name.
  const waves = [...new Set([...record.rules.regions, ...withTargets.toSorted()])].filter((each) =>
    withTargets.includes(each),
  )
  // The hint `run` marks a version from `meridian schema run`, which runs a migration in all databases. They have all committed
  // it already, so a canary could find nothing out.
  if (record.hints['run'] !== undefined) return { ...record, stage: 'expand', waves, wave: waves.length, canary: '' }
  const first = waves.find((region) => surveys.get(region)?.canary !== '')
  const survey = first && surveys.get(first)
  if (survey === undefined) return { ...record, stage: 'expand', waves, wave: Math.min(1, waves.length), canary: '' }
  // A canary that is alone in its region is the first wave.
  const wave = first === waves[0] && orderedIn(survey) === 1 ? 1 : 0
  return { ...record, stage: 'expand', waves, wave, canary: `${first}/${survey.canary}` }
}

/**
 * Makes the next version active. The stage `active` is needed only if one of the versions that it passes has something to remove
 * (`contract`).
 */
function throughGate(record: SubjectRecord, pending: readonly StoredVersion[]): SubjectRecord {
  const { active, next } = record
  const removes = pending.some(({ number, contract }) => contract && number > active.number && number <= next.number)
  return { ...record, active: next, stage: removes ? 'active' : 'contract' }
}

/**
 * Handles a failure: a failed check ends the rollout, a failed expand is reverted if the rules say so, and any other halts it.
 */
function failing(record: SubjectRecord, why: string): SubjectRecord {
  if (record.stage === 'check') return ended(record, 'failed', `the check of ${versionText(record.next)}: ${why}`)
  if (record.stage === 'expand' && record.rules.autoRollback) return reverting(record, why)
  return { ...record, state: 'halted', note: why }
}

export function reverting(record: SubjectRecord, why: string): SubjectRecord {
  const note = `${versionText(record.next)} is taken back${why === '' ? '' : `: ${why}`}`
  return { ...record, state: 'running', stage: 'revert', next: record.active, note }
}

/**
 * Ends a rollout where it is. After its gate, some targets of a schema may not have contracted. So the record keeps the stage
 * `active`, which makes the next rollout finish that first.
 */
export function givenUp(record: SubjectRecord, note: string): SubjectRecord {
  const isOpen = !isBeforeGate(record) && keyspaceOfSubject(record.subject) !== undefined
  return ended(isOpen ? { ...record, stage: 'active' } : record, 'aborted', note)
}

/**
 * Ends a rollout. Targets go on obeying the stage in the ended record, which is normally `contract`. The stage `active` is kept,
 * because some targets may not have seen the gate yet, and nothing may be removed.
 */
export function ended(record: SubjectRecord, state: 'done' | 'failed' | 'aborted', note: string): SubjectRecord {
  return { ...record, state, note, next: record.active, stage: record.stage === 'active' ? 'active' : 'contract' }
}
