import { JOURNAL_PREFIX } from '../records/records.ts'
import { formatBound } from '../keys/integer-key.ts'
import { keyOfHex } from '../keys/key.ts'
import { PAGE_PREFIX } from '../records/records.ts'
import type { AuditGap } from './audit-gaps.ts'
import type { AuditChange, AuditFields, AuditRecord } from './audit-record.ts'

// What a record is about, and how it reads. The commands and the API say the same.

/** Larger changes of pages are only named. */
const PAGE_FIELDS_MAX = 4

/** Wall clock of a record, ms: the first 12 digits of its stamp. */
export const timeOf = ({ stamp }: Pick<AuditRecord, 'stamp'>): number => Number.parseInt(stamp.slice(0, 12), 16)

/** The transfers of an evacuation belong to it too. */
export const isPartOf = ({ operation, changes }: AuditRecord, wanted: string): boolean =>
  operation === wanted ||
  changes.some(({ key, about }) => key === JOURNAL_PREFIX + wanted || about?.['evacuation'] === wanted)

/** Empty if the change is about none. */
export const rangeOfChange = ({ key, about }: AuditChange): string =>
  key.startsWith(PAGE_PREFIX)
    ? String(Number(key.slice(PAGE_PREFIX.length)))
    : (about?.['rangeId'] ?? about?.['shardId']?.split('.')[0] ?? '')

/** @param person a whole identity, or its last part */
export const isCalledBy = ({ by }: AuditRecord, person: string): boolean =>
  by === person || by?.endsWith(`/${person}`) === true

/** `range 7 of cities from FR: owner us-east -> eu-west, generation 5 -> 6; pages of ranges 7, 8`. */
export function changesText(changes: readonly AuditChange[]): string {
  const isLong = ({ key, after = {} }: AuditChange): boolean =>
    key.startsWith(PAGE_PREFIX) && changes.length + Object.keys(after).length > PAGE_FIELDS_MAX
  const pages = changes.filter(isLong).map(({ key }) => Number(key.slice(PAGE_PREFIX.length)))
  const others = changes.filter((change) => !isLong(change)).map(changeText)
  const told =
    pages.length === 0 ? [] : [`${pages.length === 1 ? 'page of range' : 'pages of ranges'} ${pages.join(', ')}`]
  return [...others, ...told].join('; ')
}

function changeText({ key, about, before = {}, after = {}, deleted }: AuditChange): string {
  const subject = subjectOf(key, about)
  if (deleted === true) return `${subject}: deleted`
  const names = [...new Set([...Object.keys(before), ...Object.keys(after)])].filter(
    (name) => about?.[name] === undefined,
  )
  const fields = names.map((name) => {
    const [old, next] = [before[name], after[name]]
    return old === undefined
      ? `${name} ${next || '-'}`
      : `${name} ${old || '-'} -> ${next === undefined || next === '' ? '-' : next}`
  })
  return fields.length === 0 ? subject : `${subject}: ${fields.join(', ')}`
}

function subjectOf(key: string, about: AuditFields | undefined): string {
  const [, kind = '', name = '', start = ''] = key.split('/')
  if (kind === 'page') return `page of range ${Number(name)}`
  if (kind !== 'range') return [kind, name].join(' ').trim()
  const from =
    start === '' ? '' : ` from ${formatBound({ integerKeys: about?.['integerKeys'] === 'true' }, keyOfHex(start))}`
  return `range ${about?.['rangeId'] ?? ''} of ${name}${from}`
}

export const gapText = ({ store, before }: AuditGap): string =>
  `records of ${store} before ${new Date(timeOf({ stamp: before }) || 0).toISOString()} may be missing: etcd dropped that ` +
  'part of its history before a server copied it'
