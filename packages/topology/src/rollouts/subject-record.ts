import { invalidField } from '../errors.ts'
import { keyspaceName, operationId, poolName, regionId } from '../ids.ts'
import type { KeyspaceName, OperationId, RegionId } from '../ids.ts'
import type { InPool } from '../nodes/pools.ts'
import { flag, integer, list, object, oneOf, optional, RecordCodec, text, textsByName } from '../records/json-record.ts'
import { quoted } from '../text/text.ts'
import type { Version } from './manifest.ts'

/** In G: `/subject/<kind>/<name>`. */
export const SUBJECT_PREFIX = '/subject/'
export const subjectKey = (subject: string): string => SUBJECT_PREFIX + subject
/** In each regional tier: `/text/<digest>` has the bytes, and `/text-index/<digest>` their size and age. */
export const TEXT_PREFIX = '/text/'
export const TEXT_INDEX_PREFIX = '/text-index/'

export const SUBJECT_KINDS: readonly string[] = ['schema', 'parameters']

/** `KIND/NAME`. @throws MeridianError INVALID_ARGUMENT */
export function subjectParts(subject: string): { readonly kind: string; readonly name: string } {
  const [, kind = '', name = ''] = /^([a-z]+)\/([a-z][a-z0-9-]{0,31})$/.exec(subject) ?? []
  if (SUBJECT_KINDS.includes(kind)) return { kind, name }
  throw invalidField(
    SUBJECT_KINDS.some((each) => subject.startsWith(`${each}/`)) ? 'name' : 'kind',
    `${quoted(subject)} is no subject: write schema/KEYSPACE or parameters/DOCUMENT. ` +
      'A name has lower-case letters, digits and "-", a letter first, at most 32 characters',
  )
}

export const schemaSubject = (keyspace: string): string => `schema/${keyspace}`

/** Undefined if the subject is no schema. */
export const keyspaceOfSubject = (subject: string): KeyspaceName | undefined =>
  subject.startsWith('schema/') ? keyspaceName(subject.slice('schema/'.length)) : undefined

/** `TargetOrder.stage` in target.proto says what each means. The first three come before the gate. */
export const ROLLOUT_STAGES = ['check', 'expand', 'revert', 'active', 'contract'] as const
export type RolloutStage = (typeof ROLLOUT_STAGES)[number]

const ROLLOUT_STATES = ['running', 'paused', 'halted', 'done', 'failed', 'aborted'] as const

/** How a rollout proceeds. It does not change while that one runs. */
export interface RolloutRules {
  readonly soakMs: number
  readonly patienceMs: number
  /** Of the targets that have had their order, in millionths. */
  readonly failuresPerMillion: number
  readonly autoRollback: boolean
  readonly oneStep: boolean
  readonly checkOnly: boolean
  /** These come first. */
  readonly regions: readonly RegionId[]
}

/** All that G has of a subject: its active version, and its last rollout. The orders of all targets follow from it. */
export interface SubjectRecord extends InPool {
  readonly subject: string
  /** The nodes of `pool` are its targets. Otherwise the processes of `clients` are. */
  readonly nodes: boolean
  /** Names of client certificates. Absent: the name of the subject. */
  readonly clients?: readonly string[]
  /** The last version that passed the gate. For a schema it is the minimum of every range of the keyspace. */
  readonly active: Version
  /** In the stages `check` and `expand`, the version on its way to the gate. Otherwise the same as `active`. */
  readonly next: Version
  readonly wanted: Version
  readonly operation: OperationId
  readonly state: (typeof ROLLOUT_STATES)[number]
  /** After the end: `contract`, or `active` if the rollout of a schema was given up behind its gate. */
  readonly stage: RolloutStage
  /** Regions with targets, in their order. */
  readonly waves: readonly RegionId[]
  /** In the stage `expand`: so many of `waves` have the order, besides the canary. With the last one, all regions have it. */
  readonly wave: number
  /** `REGION/TARGET`, or empty. */
  readonly canary: string
  /** Lost regions that are passed over. */
  readonly without: readonly RegionId[]
  readonly attempt: number
  readonly note: string
  readonly rules: RolloutRules
  readonly hints: Readonly<Record<string, string>>
}

/** True also while it is paused or halted. */
export const isRollingOut = (record: SubjectRecord | undefined): boolean =>
  record?.state === 'running' || record?.state === 'paused' || record?.state === 'halted'

/** Its rollout was given up behind the gate, so the targets may differ. The next rollout of the subject finishes that first. */
export const isUnfinished = (record: SubjectRecord | undefined): boolean =>
  record?.stage === 'active' && !isRollingOut(record)

const version = object<Version>({ number: integer(), digest: text(), label: text() })

export const subjectCodec = new RecordCodec<SubjectRecord>('subject', {
  subject: text(),
  nodes: flag,
  pool: optional(text(poolName)),
  clients: optional(list(text())),
  active: version,
  next: version,
  wanted: version,
  operation: text(operationId),
  state: oneOf(ROLLOUT_STATES),
  stage: oneOf(ROLLOUT_STAGES),
  waves: list(text(regionId)),
  wave: integer(),
  canary: text(),
  without: list(text(regionId)),
  attempt: integer(),
  note: text(),
  rules: object<RolloutRules>({
    soakMs: integer(),
    patienceMs: integer(),
    failuresPerMillion: integer(),
    autoRollback: flag,
    oneStep: flag,
    checkOnly: flag,
    regions: list(text(regionId)),
  }),
  hints: textsByName,
})
