import type { SignedCheckpoint } from './audit-checkpoint.ts'
import { pageFields } from './audit-page.ts'
import { PAYLOAD_PREFIX } from '../records/payload.ts'
import {
  AUDIT_KEY,
  EVACUATION_PREFIX,
  EVENTS_PREFIX,
  INCARNATION_KEY,
  JOB_PREFIX,
  JOURNAL_PREFIX,
  NEXT_RANGE_ID_KEY,
  PAGE_PREFIX,
  RENEWALS_KEY,
  STAMP_KEY,
  TRACE_KEY,
  WEBHOOK_STATE_PREFIX,
} from '../records/records.ts'
import { cutText } from '../text/text.ts'

/** Fields of a stored record, as short texts. */
export type AuditFields = Readonly<Record<string, string>>

/** One stored record that a transaction changed. */
export interface AuditChange {
  /** Key of the record in the store. */
  readonly key: string
  /** Fields that say what the record is about. They did not change. */
  readonly about?: AuditFields
  /** The fields that changed, as they were. Absent: there was no record, or this server did not know it. */
  readonly before?: AuditFields
  /** Absent: the record was deleted, or it cannot be read. */
  readonly after?: AuditFields
  readonly deleted?: true
}

/** What one transaction changed, who asked for it, and why. It is committed in the same transaction. */
export interface AuditRecord {
  /** Orders the records of all tiers and regions. */
  readonly stamp: string
  /** The server that committed it. */
  readonly server: string
  /** Who called the server. Absent: it did this by itself. */
  readonly by?: string
  /** The roles that allowed the call. Absent for a process, and while nobody needs a role. */
  readonly role?: string
  /** The method that was called. */
  readonly call?: string
  readonly operation?: string
  readonly why?: string
  readonly changes: readonly AuditChange[]
  /** Present if this is no change, but tells how long the log of a server is. */
  readonly checkpoint?: SignedCheckpoint
}

/** What only the server knows about a transaction. */
export type AuditOrigin = Omit<AuditRecord, 'operation' | 'changes'>

/** One operation of a transaction. `value` is undefined for a deletion. */
export interface AuditedWrite {
  readonly key: string
  readonly before: Uint8Array | undefined
  readonly value: Uint8Array | undefined
}

/** A transaction that changes only these is routine: renewals, elections, and what goes with another record. */
const ROUTINE = [
  STAMP_KEY,
  TRACE_KEY,
  AUDIT_KEY,
  RENEWALS_KEY,
  NEXT_RANGE_ID_KEY,
  INCARNATION_KEY,
  EVENTS_PREFIX,
  WEBHOOK_STATE_PREFIX,
  PAYLOAD_PREFIX,
  '/elect/',
  '/probe',
  '/attempt/',
  '/op/',
  '/opening/',
  '/budget-hold/',
  '/endless/',
  '/readers/',
  '/promise/',
  '/taking/',
  '/leader/last-move',
  '/text/',
  '/text-index/',
] as const
/** Fields that change with every write, or with every renewal of a region lease. */
const UNTOLD = new Set([
  'stamp',
  'operation',
  'reason',
  'opSeq',
  'updatedWallMs',
  'counter',
  'leaseMs',
  'usualLeaseMs',
  'plannedStops',
  'starting',
  'renewedWallMs',
  'endedWallMs',
  'shortenedTo',
  'losslessFrom',
  'losslessTo',
  'births',
])
const ABOUT = ['keyspace', 'rangeId', 'end', 'shardId', 'evacuation', 'integerKeys'] as const
/** More such fields, by the prefix of the key. Events are made of single records, which must say what has ended or returned. */
const ALSO_ABOUT: Readonly<Record<string, readonly string[]>> = {
  [JOURNAL_PREFIX]: ['kind', 'region', 'source', 'target', 'ranges', 'left', 'forPerson'],
  [EVACUATION_PREFIX]: ['verb'],
  [JOB_PREFIX]: ['kind', 'subject', 'checkOnly'],
  '/region/': ['status'],
}
/** Fields whose value stays out of the log. */
const SECRET = /secret|password|hash|token$/i
const TEXT_CHARS_MAX = 160
/** Shards that one record describes; at least one of each page. */
const SHARDS_MAX = 64
const OPERATION_PREFIX = '/op/'

/** The record of a transaction; undefined if the transaction is routine. */
export function auditRecord(writes: readonly AuditedWrite[], originOf: () => AuditOrigin): AuditRecord | undefined {
  const shardsMax = Math.ceil(SHARDS_MAX / writes.filter(({ key }) => key.startsWith(PAGE_PREFIX)).length)
  const changes = writes.flatMap((write) => changeOf(write, shardsMax) ?? [])
  if (changes.length === 0) return undefined
  const origin = originOf()
  const told = writes.map(({ value }) => fieldsOf(value))
  const first = (name: string): string | undefined =>
    told.map((fields) => fields?.[name]).find((value): value is string => typeof value === 'string' && value !== '')
  const named = (prefix: string): string | undefined =>
    writes.find(({ key }) => key.startsWith(prefix))?.key.slice(prefix.length)
  // Each step of a transfer or takeover is an operation. Its journal names the one that they belong to.
  const operation = named(JOURNAL_PREFIX) ?? first('operation') ?? named(OPERATION_PREFIX)
  const why = origin.why ?? first('reason') ?? first('note')
  return {
    ...origin,
    ...(operation === undefined ? {} : { operation }),
    ...(why === undefined ? {} : { why: shortText(why) }),
    changes,
  }
}

function changeOf({ key, before, value }: AuditedWrite, shardsMax: number): AuditChange | undefined {
  if (ROUTINE.some((prefix) => key.startsWith(prefix))) return undefined
  const isPage = key.startsWith(PAGE_PREFIX)
  const [old, next] = isPage ? pageFields(before, value, shardsMax) : [fieldsOf(before), fieldsOf(value)]
  if (value === undefined) {
    // The outcome of an operation is deleted after some time. That is no change of the world.
    if (key.startsWith(JOURNAL_PREFIX)) return undefined
    return {
      key,
      ...aboutOf(old),
      ...(old === undefined ? {} : { before: chosen(old, Object.keys(old)) }),
      deleted: true,
    }
  }
  if (next === undefined) return { key }
  const names = [...new Set([...Object.keys(old ?? {}), ...Object.keys(next)])].filter(
    (name) => !UNTOLD.has(name) && JSON.stringify(old?.[name]) !== JSON.stringify(next[name]),
  )
  if (names.length === 0) return isPage ? { key } : undefined
  const unchanged = ALSO_ABOUT[key.slice(0, key.indexOf('/', 1) + 1)]?.filter((name) => !names.includes(name))
  return {
    key,
    ...aboutOf(next, unchanged),
    ...(old === undefined ? {} : { before: chosen(old, names, next) }),
    after: chosen(next, names, old),
  }
}

type Stored = Readonly<Record<string, unknown>>

/** Undefined if there is no value, or if it is no JSON object, as a page. */
function fieldsOf(value: Uint8Array | undefined): Stored | undefined {
  if (value === undefined || value[0] !== BRACE) return undefined
  try {
    const parsed: unknown = JSON.parse(Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString())
    return typeof parsed === 'object' && parsed !== null ? (parsed as Stored) : undefined
  } catch {
    return undefined
  }
}

const BRACE = 0x7b

function aboutOf(fields: Stored | undefined, also: readonly string[] = []): { readonly about?: AuditFields } {
  const about = fields === undefined ? {} : chosen(fields, [...ABOUT, ...also])
  return Object.keys(about).length === 0 ? {} : { about }
}

/** @param other of a long list, only what this one lacks is told */
function chosen(fields: Stored, names: readonly string[], other: Stored = {}): AuditFields {
  const known = names.filter((name) => fields[name] !== undefined && !UNTOLD.has(name))
  return Object.fromEntries(
    known.map((name) => [name, SECRET.test(name) ? '(secret)' : shortText(without(fields[name], other[name]))]),
  )
}

function without(value: unknown, other: unknown): unknown {
  if (!Array.isArray(value) || !Array.isArray(other)) return value
  if ([value, other].every((each) => JSON.stringify(each).length <= TEXT_CHARS_MAX)) return value
  const known = new Set(other.map((each) => JSON.stringify(each)))
  return value.filter((each) => !known.has(JSON.stringify(each)))
}

function shortText(value: unknown): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value)
  return text.length <= TEXT_CHARS_MAX ? text : `${cutText(text, TEXT_CHARS_MAX)}…`
}
