import { checkedReason } from '@meridian/global'
import type {
  RolloutServiceDefinition,
  SteerRolloutRequest,
  SteerRolloutResponse,
  SurveyRegionResponse,
} from '@meridian/protocol'
import type { Call, HandlersOf } from '@meridian/rpc'
import {
  checkTextSize,
  digestOf,
  keyspaceOfSubject,
  MeridianError,
  messageOf,
  quoted,
  SUBJECT_KINDS,
  subjectKey,
  TEXT_LIMITS,
} from '@meridian/topology'
import type { SubjectRecord } from '@meridian/topology'
import { badField } from '../request-fields.ts'
import { chosenUpTo, pageToken, readPageToken } from '../view/limits.ts'
import { servedRegions, stepTo } from './rollout-job.ts'
import { startRollout, subjectIn } from './start-rollout.ts'
import type { RolloutParts } from './start-rollout.ts'
import { steer } from './steer.ts'
import type { Verb } from './steer.ts'
import { TARGET_STATES } from './target-state.ts'
import { toWireRollout } from './wire-rollout.ts'

const sizeOf = (pageSize: number): number => chosenUpTo('pageSize', pageSize, 100, 1000)
const PAGE_BYTES_MAX = 1024 * 1024
const LIST_STATES = { targets: TARGET_STATES, ranges: ['done', 'pending', 'failed'] } as const

export function rolloutHandlers(parts: () => RolloutParts): HandlersOf<typeof RolloutServiceDefinition> {
  const steering = (verb: Verb) => (request: SteerRolloutRequest, call: Call) =>
    steered(parts(), verb, request, call.signal)
  return {
    putTexts: async ({ texts, validateOnly }, { signal }) => {
      const { rollouts } = parts()
      checkTexts(texts)
      if (!validateOnly) await rollouts.texts.put(texts, signal)
      return { digests: texts.map(digestOf) }
    },

    startRollout: (request, call) => Promise.try(() => startRollout(parts(), request, call)),

    listRollouts: ({ kind, pageSize, pageToken: token }) =>
      Promise.try(() => {
        if (kind !== '' && !SUBJECT_KINDS.includes(kind)) throw badField('kind', `it is ${SUBJECT_KINDS.join(' or ')}`)
        const [after = ''] = readPageToken(token, /^rollouts (\S+)$/) ?? []
        const left = [...parts().globalView.subjects.values()]
          .filter(({ subject }) => subject > after && (kind === '' || subject.startsWith(`${kind}/`)))
          .toSorted((a, b) => (a.subject < b.subject ? -1 : 1))
        const rollouts = left.slice(0, sizeOf(pageSize)).map(toWireRollout)
        const last = left.length > rollouts.length ? rollouts.at(-1) : undefined
        return { rollouts, nextPageToken: last === undefined ? '' : pageToken('rollouts', last.subject) }
      }),

    getRollout: async (request, { signal }) => {
      const { globalView: view, ownership, rollouts } = parts()
      const subject = subjectIn(request)
      if (!request.local) await ownership.catchUp(signal)
      const record = view.subjects.get(subject)
      if (record === undefined) return { rollout: undefined, regions: [] }
      const revision = view.record(subjectKey(subject))?.modRevision ?? 0n
      const regions = (request.withRegions ? servedRegions(view) : []).map((region) =>
        rollouts.ask(region, { subject, revision }, signal).then(
          ({ counts }) => ({ region, counts, error: '' }),
          (error: unknown) => ({ region, counts: undefined, error: messageOf(error) }),
        ),
      )
      return { rollout: toWireRollout(record), regions: await Promise.all(regions) }
    },

    listRolloutTargets: async (request, { signal }) => {
      const { rows, ...rest } = await listed(parts(), 'targets', request, ({ targets }) => targets, signal)
      return { targets: rows, ...rest }
    },

    listRolloutRanges: async (request, { signal }) => {
      if (keyspaceOfSubject(subjectIn(request)) === undefined) throw badField('kind', 'only a schema has ranges')
      const { rows, ...rest } = await listed(parts(), 'ranges', request, ({ ranges }) => ranges, signal)
      return { ranges: rows, ...rest }
    },

    pauseRollout: steering('pause'),
    resumeRollout: steering('resume'),
    retryRollout: steering('retry'),
    rollBackRollout: steering('rollback'),
  }
}

/** @throws MeridianError REQUEST_TOO_LARGE, VALUE_TOO_LARGE */
export function checkTexts(texts: readonly Uint8Array[]): void {
  const { putMax, messageBytesMax } = TEXT_LIMITS
  if (texts.length > putMax || texts.reduce((sum, { length }) => sum + length, 0) > messageBytesMax)
    throw new MeridianError(
      'REQUEST_TOO_LARGE',
      `one request has at most ${putMax} texts, with ${messageBytesMax} bytes`,
    )
  for (const [at, each] of texts.entries()) checkTextSize(`text ${at + 1}`, each)
}

function knownSubject({ globalView }: RolloutParts, subject: string): SubjectRecord {
  const record = globalView.subjects.get(subject)
  if (record !== undefined) return record
  throw new MeridianError('OPERATION_UNKNOWN', `${subject} has had no rollout. See: meridian rollout list`)
}

export async function steered(
  parts: RolloutParts,
  verb: Verb,
  request: SteerRolloutRequest,
  signal: AbortSignal,
): Promise<SteerRolloutResponse> {
  const { globalView: view, ownership, jobs } = parts
  const subject = subjectIn(request)
  const reason = checkedReason(request.reason)
  await ownership.catchUp(signal)
  const { operation } = knownSubject(parts, subject)
  const next = (): SubjectRecord | undefined => {
    const record = knownSubject(parts, subject)
    const meant = request.rollout || operation
    if (record.operation !== meant)
      throw new MeridianError(
        'GENERATION_MISMATCH',
        `the last rollout of ${subject} is ${record.operation}, not ${quoted(meant)}`,
      )
    return steer(record, verb, reason)
  }
  let after = next()
  if (after !== undefined && !request.validateOnly)
    await jobs.change(
      operation,
      () => {
        after = next()
        return after && stepTo(view, after)
      },
      signal,
    )
  return { rollout: toWireRollout(after ?? knownSubject(parts, subject)), changed: after !== undefined }
}

/** One page of a list that goes through the regions in the order of their names. */
async function listed<Row>(
  parts: RolloutParts,
  list: keyof typeof LIST_STATES,
  request: Readonly<Record<'kind' | 'name' | 'state' | 'pageToken', string> & { pageSize: number }>,
  rowsOf: (answer: SurveyRegionResponse) => readonly Row[],
  signal: AbortSignal,
): Promise<{ rows: Row[]; nextPageToken: string; unreachable: string[] }> {
  const { globalView: view, rollouts } = parts
  const { state } = request
  const size = sizeOf(request.pageSize)
  if (state !== '' && !LIST_STATES[list].some((each) => each === state))
    throw badField('state', `it is one of ${LIST_STATES[list].join(', ')}`)
  const [from = '', place = ''] = readPageToken(request.pageToken, new RegExp(`^${list} (\\S+) (\\S*)$`)) ?? []
  const { subject } = knownSubject(parts, subjectIn(request))
  const revision = view.record(subjectKey(subject))?.modRevision ?? 0n
  const [rows, unreachable]: [Row[], string[]] = [[], []]
  for (const region of servedRegions(view).filter((each) => each >= from)) {
    if (rows.length >= size || Buffer.byteLength(JSON.stringify(rows)) > PAGE_BYTES_MAX)
      return { rows, unreachable, nextPageToken: pageToken(list, region, '') }
    const asked = { subject, revision, list, state, after: region === from ? place : '', limit: size - rows.length }
    const answer = await rollouts.ask(region, asked, signal).catch(() => void unreachable.push(region))
    if (answer === undefined) continue
    rows.push(...rowsOf(answer))
    if (answer.moreAfter !== '') return { rows, unreachable, nextPageToken: pageToken(list, region, answer.moreAfter) }
  }
  return { rows, unreachable, nextPageToken: '' }
}
