import { NodeServiceDefinition } from '@meridian/protocol'
import type { AuditSummary, SearchAuditRequest, SearchAuditResponse } from '@meridian/protocol'
import {
  changesText,
  counted,
  cutText,
  formatMs,
  gapText,
  invalidField,
  isCalledBy,
  isPartOf,
  parseAuditLine,
  rangeOfChange,
  timeOf,
} from '@meridian/topology'
import type { AuditLine, AuditRecord } from '@meridian/topology'
import type { AuditArchive } from '../audit/audit-archive.ts'
import { chosenUpTo, pageToken, readPageToken } from './limits.ts'

const HOUR_MS = 3_600_000
const CHANGES_CHARS_MAX = 2000
const FILTER_CHARS_MAX = 256
const GAPS_MAX = 10

type Log = Pick<AuditArchive, 'name' | 'read' | 'lateMs'>

interface Found {
  /** Orders the records of all logs, and is the same for two copies of one. */
  readonly place: string
  readonly store: string
  readonly line: AuditLine
}

/** Reads the files once, and keeps no more than two pages in memory. It does not ask the stores. */
export async function searchAudit(
  logs: readonly Log[],
  request: SearchAuditRequest,
  wallMs: number,
  signal: AbortSignal,
): Promise<SearchAuditResponse> {
  const size = chosenUpTo('pageSize', request.pageSize, 50, 200)
  const sinceMs = Math.max(0, wallMs - chosenUpTo('hours', request.hours, 24, 8784) * HOUR_MS)
  const [before] = readPageToken(request.pageToken, /^audit (\S+ \S+ \d+)$/) ?? []
  const isWanted = filterOf(request)
  const gaps = new Set<string>()
  let found: Found[] = []
  for (const log of logs) {
    const store = log.name
    let damaged = 0
    for await (const text of log.read(sinceMs, (problem) => gaps.add(`not read: ${problem}`))) {
      signal.throwIfAborted()
      try {
        const line = parseAuditLine(text)
        const { record } = line
        if (!(timeOf(record) >= sinceMs)) continue
        if (line.gap === true) gaps.add(gapText({ store, before: record.stamp }))
        const place = `${record.stamp} ${store} ${BigInt(line.revision)}`
        if ((before !== undefined && place >= before) || !isWanted(record)) continue
        if (found.push({ place, store, line }) > 2 * size + 1) found = newest(found, size + 1)
      } catch {
        damaged += 1
      }
    }
    if (damaged > 0)
      gaps.add(`${counted(damaged, 'line')} of the log of ${store} cannot be read: meridian audit verify`)
    if (log.lateMs > 0) gaps.add(`new records of ${store} have not been copied for ${formatMs(log.lateMs)}`)
  }
  found = newest(found, size + 1)
  const last = found.length > size ? found[size - 1] : undefined
  return {
    records: found.slice(0, size).map(summaryOf),
    nextPageToken: last === undefined ? '' : pageToken('audit', last.place),
    gaps: [...gaps].slice(-GAPS_MAX),
  }
}

const newest = (found: readonly Found[], count: number): Found[] =>
  [...new Map(found.map((each) => [each.place, each])).values()]
    .toSorted((a, b) => (a.place < b.place ? 1 : -1))
    .slice(0, count)

function filterOf({
  person,
  operation,
  rangeId,
  text,
  peopleOnly,
}: SearchAuditRequest): (record: AuditRecord) => boolean {
  for (const [field, { length }] of Object.entries({ person, operation, text })) {
    if (length > FILTER_CHARS_MAX)
      throw invalidField(field, `${field} has ${length} characters; at most ${FILTER_CHARS_MAX}`)
  }
  const wanted = text.toLowerCase()
  const hasText = (record: AuditRecord): boolean =>
    [record.by ?? record.server, record.call, record.operation, record.why, changesText(record.changes)].some(
      (part) => part?.toLowerCase().includes(wanted) === true,
    )
  return (record) =>
    record.checkpoint === undefined &&
    (!peopleOnly || isOfPerson(record)) &&
    (person === '' || isCalledBy(record, person)) &&
    (operation === '' || isPartOf(record, operation)) &&
    (rangeId === 0 || record.changes.some((change) => rangeOfChange(change) === String(rangeId))) &&
    (text === '' || hasText(record))
}

/** Without TLS a caller has only its address for a name, so nodes are told by what they call. */
const NODE_CALLS: ReadonlySet<string> = new Set(
  Object.entries(NodeServiceDefinition.methods).flatMap(([key, { name }]) => [key, name]),
)

const isOfPerson = ({ by, server, call = '' }: AuditRecord): boolean =>
  by !== undefined && by !== server && !by.startsWith('server ') && !NODE_CALLS.has(call)

function summaryOf({ store, line: { revision, record } }: Found): AuditSummary {
  const { by, role, server, call, operation, why } = record
  const changes = cutText(changesText(record.changes), CHANGES_CHARS_MAX)
  return { wallMs: timeOf(record), store, revision: BigInt(revision), by, role, server, call, operation, changes, why }
}
