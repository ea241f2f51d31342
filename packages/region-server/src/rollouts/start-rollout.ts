import { asApplied, knownRegion, toWireJob } from '@meridian/global'
import type { GlobalView, Jobs, OwnershipService } from '@meridian/global'
import type { StartRolloutRequest, StartRolloutResponse } from '@meridian/protocol'
import type { RegionController, RegionView } from '@meridian/region'
import type { Call } from '@meridian/rpc'
import {
  deletedKey,
  durationMs,
  formatPlace,
  isDigest,
  isMeridianError,
  isRollingOut,
  keyspaceOfSubject,
  MeridianError,
  NO_VERSION,
  operationId,
  poolName,
  poolText,
  subjectKey,
  subjectParts,
  versionText,
} from '@meridian/topology'
import type {
  KeyspaceName,
  NodeRecord,
  RegionId,
  RolloutRules,
  StoredVersion,
  SubjectRecord,
  Versions,
} from '@meridian/topology'
import { askedBy } from '../jobs/job-request.ts'
import { badField, field } from '../request-fields.ts'
import { nextVersion } from './decide.ts'
import { ROLLOUT, stepTo } from './rollout-job.ts'
import type { Rollouts } from './rollouts.ts'
import { toWireRollout } from './wire-rollout.ts'

/** Documents of parameters. Each keyspace may have a schema besides. */
const DOCUMENTS_MAX = 256
const [HINTS_MAX, HINT_CHARS_MAX] = [8, 128]

export interface RolloutParts {
  readonly region: RegionId
  readonly globalView: GlobalView
  readonly regionView: Pick<RegionView, 'nodes'>
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly jobs: Pick<Jobs, 'begin' | 'change'>
  readonly controller: Pick<RegionController, 'controllerAddress'>
  readonly nodesOf: (region: RegionId) => Iterable<NodeRecord> | undefined
  readonly rollouts: Rollouts
  /** See `isLargeRegion`. */
  readonly isLarge: () => boolean
}

/** @throws MeridianError INVALID_ARGUMENT */
export function subjectIn({ kind, name }: { readonly kind: string; readonly name: string }): string {
  const subject = `${kind}/${name}`
  subjectParts(subject)
  return subject
}

/**
 * Checks the request, and begins its job. The caller has checked the permission.
 *
 * @param versions for `validateOnly`: one that also knows a version that is not stored
 */
export async function startRollout(
  parts: RolloutParts,
  request: StartRolloutRequest,
  { caller, signal }: Pick<Call, 'caller' | 'signal'>,
  versions: Versions = parts.rollouts.texts.versions,
): Promise<StartRolloutResponse> {
  const { globalView: view, ownership, jobs } = parts
  const subject = subjectIn(request)
  const asked = request.validateOnly ? undefined : askedBy(request, caller)
  const rules = rulesOf(parts, request)
  const hints = Object.entries(request.hints)
  if (hints.length > HINTS_MAX || hints.flat().some((each) => each.length > HINT_CHARS_MAX))
    throw badField('hints', `at most ${HINTS_MAX}, each with at most ${HINT_CHARS_MAX} characters`)
  await ownership.catchUp(signal)
  const history = await historyOf(parts, versions, subject, request, signal)
  const { number, digest, label } = history.at(-1) ?? NO_VERSION
  const wanted = { number, digest, label }
  const clients = clientsOf(history.at(-1))
  const keyspace = keyspaceOfSubject(subject)

  const planned = (): SubjectRecord => {
    const before = view.subjects.get(subject)
    const active = before?.active ?? NO_VERSION
    checkFree(view, subject)
    if (active.number > 0 && history[active.number - 1]?.digest !== active.digest)
      throw new MeridianError(
        'GENERATION_MISMATCH',
        `${versionText(wanted)} does not continue the active ${versionText(active)} of ${subject}. The way back is a new version`,
      )
    if (keyspace !== undefined && rules.oneStep && active.number > 0)
      throw badField('oneStep', `${subject} has an active version, so each further one passes its own gate`)
    const record: SubjectRecord = {
      subject,
      ...(keyspace === undefined ? audienceOf(parts, request, before) : poolOfKeyspace(view, keyspace, request)),
      ...(clients && { clients }),
      active,
      next: active,
      wanted,
      operation: asked?.operation ?? operationId('none'),
      state: 'running',
      stage: 'active',
      waves: [],
      wave: 0,
      canary: '',
      without: [],
      attempt: 1,
      note: '',
      rules,
      hints: request.hints,
    }
    if (before?.stage !== 'active') return nextVersion(record, history)
    if (!rules.checkOnly) return record
    throw badField('checkOnly', `${versionText(active)} is unfinished. First: meridian rollout start ${subject}`)
  }

  const present = () => {
    const record = view.subjects.get(subject)
    return record && toWireRollout(record)
  }
  if (asked === undefined || !view.jobs.has(asked.operation)) {
    const before = view.subjects.get(subject)
    const isFinished = before?.active.digest === digest && before.stage === 'contract' && !isRollingOut(before)
    if (isFinished) return { operation: undefined, rollout: present() }
    const record = planned()
    if (asked === undefined) return { operation: undefined, rollout: { ...toWireRollout(record), operation: '' } }
  }
  const job = await jobs.begin(
    {
      ...asked,
      kind: ROLLOUT,
      ...(rules.checkOnly && { checkOnly: true }),
      order: { subject, digest, ...(keyspace && { keyspace }) },
      subject: `${rules.checkOnly ? 'check' : 'roll out'} ${versionText(wanted)} of ${subject} (${digest.slice(0, 8)})`,
    },
    () => stepTo(view, planned(), keyspace === undefined ? [] : [asApplied(view, deletedKey(keyspace))]),
    signal,
  )
  return { operation: toWireJob(job), rollout: present() }
}

function rulesOf(parts: RolloutParts, { kind, policy, oneStep, checkOnly }: StartRolloutRequest): RolloutRules {
  const { soak = '', patience = '', maxFailurePercent = 0, autoRollback = false, regions = [] } = policy ?? {}
  if (!(maxFailurePercent >= 0 && maxFailurePercent <= 100))
    throw badField('policy.maxFailurePercent', 'it is from 0 to 100')
  const patienceMs = field('policy.patience', patience || '30s', durationMs)
  if (patienceMs < 1000) throw badField('policy.patience', 'it is at least 1s')
  return {
    soakMs: /^0(ms|s|m|h)?$/.test(soak) ? 0 : field('policy.soak', soak || '10s', durationMs),
    patienceMs,
    failuresPerMillion: Math.round(maxFailurePercent * 10_000),
    autoRollback,
    oneStep: oneStep || kind !== 'schema',
    checkOnly,
    regions: [...new Set(regions)].map((each) => field('policy.regions', each, (text) => knownRegion(parts, text))),
  }
}

/** All versions up to the wanted one. Unless the request only validates, all their texts are in this region afterwards. */
async function historyOf(
  { rollouts: { texts } }: RolloutParts,
  versions: Versions,
  subject: string,
  { digest, validateOnly }: StartRolloutRequest,
  signal: AbortSignal,
): Promise<StoredVersion[]> {
  if (!isDigest(digest)) throw badField('digest', 'it is the SHA-256 of a manifest: 64 lower-case hex digits')
  try {
    const history = await versions.history(digest, 0, signal)
    if (history[0]?.subject !== subject) throw badField('digest', `this is no version of ${subject}`)
    if (!validateOnly) await texts.hold(digest, signal)
    return history
  } catch (error) {
    if (isMeridianError(error, 'INVALID_ARGUMENT') && error.details['field'] === undefined)
      throw badField('digest', error.message)
    if (!isMeridianError(error, 'UNAVAILABLE') || error.details['digest'] === undefined) throw error
    throw badField('digest', `${error.message}. Store the texts of a version before its rollout`)
  }
}

/** Those that the manifest names. They go into the global tier, so they are few. */
function clientsOf(version: StoredVersion | undefined): string[] | undefined {
  const named = version?.facts['clients']
  if (named === undefined || /^\S{1,64}( \S{1,64}){0,15}$/.test(named)) return named?.split(' ')
  throw badField('digest', 'the fact "clients" of its manifest has 1 to 16 names, with a space between them')
}

function checkFree(view: GlobalView, subject: string): void {
  const unreadable = view.unreadable.get(subjectKey(subject))
  if (unreadable !== undefined) throw new MeridianError('VERSION_MISMATCH', unreadable)
  const before = view.subjects.get(subject)
  if (before === undefined || !isRollingOut(before)) return
  const { operation, state, wanted } = before
  throw new MeridianError(
    'REGION_BUSY',
    `the rollout of ${versionText(wanted)} of ${subject} is ${state}. It must end first: meridian rollout status ${subject}`,
    { details: { operation, digest: wanted.digest } },
  )
}

type Audience = Pick<SubjectRecord, 'nodes' | 'pool'>

function poolOfKeyspace(view: GlobalView, keyspace: KeyspaceName, request: StartRolloutRequest): Audience {
  if (request.pool !== undefined) throw badField('pool', 'a schema goes to the node pool of its keyspace')
  const ranges = view.ranges.list(keyspace)
  if (ranges.length === 0)
    throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`, { details: { keyspace } })
  const busy = ranges.find(({ status, merged }) => status === 'moving' || status === 'frozen' || merged !== undefined)
  if (busy !== undefined)
    throw new MeridianError(
      'RANGE_BUSY',
      `${formatPlace(busy)} is being transferred or merged. Wait for that: meridian ops list`,
    )
  const pool = ranges[0]?.pool
  return { nodes: true, ...(pool && { pool }) }
}

function audienceOf(
  { globalView: view, nodesOf }: RolloutParts,
  request: StartRolloutRequest,
  before: SubjectRecord | undefined,
): Audience {
  const pool = request.pool ? field('pool', request.pool, poolName) : undefined
  const audience = { nodes: request.pool !== undefined, ...(pool && { pool }) }
  if (before !== undefined && before.active.number > 0) {
    if (before.nodes === audience.nodes && before.pool === pool) return audience
    throw badField(
      'pool',
      `${before.subject} is for ${before.nodes ? poolText(before) : 'applications'}, and that cannot change`,
    )
  }
  if (
    before === undefined &&
    [...view.subjects.keys()].filter((each) => keyspaceOfSubject(each) === undefined).length >= DOCUMENTS_MAX
  )
    throw new MeridianError('REQUEST_TOO_LARGE', `a cluster has at most ${DOCUMENTS_MAX} documents of parameters`)
  const hasNode = (region: RegionId): boolean => [...(nodesOf(region) ?? [])].some((node) => node.pool === pool)
  if (audience.nodes && !view.regions.keys().some(hasNode)) throw badField('pool', `${poolText(audience)} has no node`)
  return audience
}
