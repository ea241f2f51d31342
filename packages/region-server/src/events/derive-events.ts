import { parseTimestamp } from '@meridian/hlc'
import {
  EVACUATION_PREFIX,
  failoverAdvice,
  formatKey,
  JOB_PREFIX,
  JOURNAL_PREFIX,
  keyOfHex,
  leaderChanges,
  MEMBER_PREFIX,
  NODE_PREFIX,
  PAGE_PREFIX,
  RANGE_PREFIX,
} from '@meridian/topology'
import type { AuditChange, AuditFields, AuditRecord } from '@meridian/topology'
import { FORCED_PREFIX } from '../home/forced-open.ts'
import type { EventFacts } from './event-records.ts'
import type { EventType } from './event-types.ts'

type Derived = Omit<EventFacts, 'wallMs'> & { readonly type: EventType }

const LEASE_PREFIX = '/region/'
const LEASE_EVENTS: Partial<Record<string, EventType>> = {
  silent: 'region.lost',
  barred: 'region.failed_over',
  live: 'region.returned',
}
const ENDS: Partial<Record<string, EventType>> = {
  done: 'operation.ended',
  failed: 'operation.failed',
  aborted: 'operation.failed',
}
const TAKEOVER_EVENTS: Partial<Record<string, EventType>> = {
  done: 'takeover.ended',
  stopped: 'takeover.ended',
  braked: 'takeover.braked',
}

/**
 * The events of one audit record, one for each thing that changed.
 *
 * @param leases the status of each region's lease that was last told; this call updates it. A server describes a change against
 *   its own view, and the view of a region that returns is old. So its records alone would tell a return twice, or never.
 * @throws Error if the record is damaged
 */
export function deriveEvents(record: AuditRecord, leases: Map<string, string>): EventFacts[] {
  const { wallMs } = parseTimestamp(record.stamp)
  return record.changes.flatMap((change) => eventsOf(change, record, leases)).map((event) => ({ ...event, wallMs }))
}

function eventsOf(change: AuditChange, record: AuditRecord, leases: Map<string, string>): Derived[] {
  const { key, deleted } = change
  const [, kind, name = ''] = key.split('/')
  const prefix = `/${kind}/`
  if (deleted === true) return prefix === MEMBER_PREFIX ? [{ type: 'region.removed', region: name }] : []
  switch (prefix) {
    case LEASE_PREFIX:
      return leaseEvents(name, change, record, leases)
    case RANGE_PREFIX:
      return ownerEvents(change, record)
    case JOURNAL_PREFIX:
      return journalEvents(name, change)
    case EVACUATION_PREFIX:
      return evacuationEvents(name, change, record)
    case JOB_PREFIX:
      return jobEvents(name, change)
    case NODE_PREFIX:
      return nodeEvents(name, change, record)
    case FORCED_PREFIX:
      return forcedEvents(name, change, record)
    case PAGE_PREFIX:
      return leaderEvents(change)
    default:
      return []
  }
}

/** The record as it is after the change, as far as the log tells. */
export const fieldsOf = ({ about, after }: AuditChange): AuditFields => ({ ...about, ...after })
const numberOf = (text: string | undefined): number | undefined => (text === undefined ? undefined : Number(text))

function leaseEvents(region: string, change: AuditChange, record: AuditRecord, leases: Map<string, string>): Derived[] {
  const { status } = fieldsOf(change)
  const told = leases.get(region) ?? change.before?.['status'] ?? 'live'
  if (status === undefined) return []
  leases.set(region, status)
  // A removal bars the lease too.
  const isRemoved = record.changes.some(({ key, deleted }) => deleted === true && key === MEMBER_PREFIX + region)
  const type = LEASE_EVENTS[status]
  if (status === told || isRemoved || type === undefined) return []
  return [{ type, region, operation: record.operation }]
}

function ownerEvents({ key, about, before, after }: AuditChange, record: AuditRecord): Derived[] {
  const [from, to] = [before?.['owner'], after?.['owner']]
  if (from === undefined || to === undefined) return []
  const [, , keyspace = '', hex = ''] = key.split('/')
  const start = formatKey(keyOfHex(hex))
  // Transfers may share a commit.
  const journals = record.changes.filter((each) => each.key.startsWith(JOURNAL_PREFIX))
  const journal = journals.find((each) => each.about?.['rangeId'] === about?.['rangeId']) ?? journals[0]
  const operation = journal?.key.slice(JOURNAL_PREFIX.length) ?? record.operation
  const { kind, evacuation } = journal === undefined ? {} : fieldsOf(journal)
  const ranges = [{ keyspace, rangeId: Number(about?.['rangeId'] ?? 0), start }]
  return [{ type: 'owner.changed', operation: evacuation ?? operation, kind, from, to, count: 1, ranges }]
}

function journalEvents(operation: string, change: AuditChange): Derived[] {
  const phase = change.after?.['phase']
  const { kind, region, source, target, evacuation, ranges, left, forPerson, note: noted } = fieldsOf(change)
  const note = phase === 'braked' && Number(forPerson) > 0 ? failoverAdvice(region ?? '') : noted
  const type = (kind === 'takeover' ? TAKEOVER_EVENTS : ENDS)[phase ?? '']
  // The end of an evacuation stands for all its transfers.
  if (type === undefined || evacuation !== undefined) return []
  const counts = { count: numberOf(ranges), left: numberOf(left) }
  return [{ type, operation, kind, phase, note, region, from: source, to: target, ...counts }]
}

function evacuationEvents(region: string, change: AuditChange, { operation }: AuditRecord): Derived[] {
  const phase = change.after?.['phase']
  const { verb, moved, left, note } = fieldsOf(change)
  const type = ENDS[phase ?? '']
  if (type === undefined) return []
  return [{ type, operation, kind: verb, phase, note, region, count: numberOf(moved), left: numberOf(left) }]
}

function jobEvents(operation: string, change: AuditChange): Derived[] {
  const phase = change.after?.['phase']
  const { kind, subject, note, checkOnly } = fieldsOf(change)
  if (checkOnly === 'true') return []
  const type = kind === 'rollout' && phase === 'halted' ? 'rollout.halted' : ENDS[phase ?? '']
  return type === undefined ? [] : [{ type, operation, kind, phase, subject, note }]
}

function nodeEvents(node: string, { before, after }: AuditChange, { call }: AuditRecord): Derived[] {
  const status = after?.['status']
  if (status === undefined || before === undefined) return []
  const gone = call === 'endNodeLife' ? 'node.stopped' : 'node.dead'
  return [{ type: status === 'up' ? 'node.returned' : gone, count: 1, nodes: [node] }]
}

function forcedEvents(node: string, change: AuditChange, { why = '' }: AuditRecord): Derived[] {
  const { since, until, ended, who } = fieldsOf(change)
  return ended === undefined
    ? [{ type: 'database.forced_open', subject: node, note: `from ${since} until ${until}, by ${who}: ${why}` }]
    : [{ type: 'database.forced_ended', subject: node, note: `it ended at ${ended}` }]
}

function leaderEvents({ before, after }: AuditChange): Derived[] {
  if (before === undefined || after === undefined) return []
  const { shards, more } = leaderChanges(before, after)
  return shards.length === 0 ? [] : [{ type: 'leader.changed', count: shards.length, more, shards }]
}
