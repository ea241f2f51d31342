import {
  AuditGaps,
  auditRecordId,
  isCalledBy,
  isPartOf,
  keyspacePrefix,
  nodeKey,
  parseAuditLine,
  RANGE_PREFIX,
  rangeOfChange,
  STAMP_KEY,
  timeOf,
} from '@meridian/topology'
import type { AuditChange, AuditGap, AuditRecord, Key, KeyspaceName, NodeId } from '@meridian/topology'

/** One record of the audit log, with the store that committed it: `global`, or a region. */
export interface AuditEntry {
  readonly store: string
  readonly revision: string
  readonly record: AuditRecord
}

interface FoundEntry extends AuditEntry {
  readonly incarnation: string
}

export interface AuditFilter {
  /** Records about the range that holds this key. */
  readonly key?: { readonly keyspace: KeyspaceName; readonly key: Key } | undefined
  /** With `key`: the range that holds it now; older records may name ranges that held it before. Else: only this range. */
  readonly range?: number | undefined
  readonly node?: NodeId | undefined
  readonly person?: string | undefined
  readonly operation?: string | undefined
  readonly sinceMs: number
}

/** Gathers the lines of many servers. A record counts once, however often the logs have it. */
export class AuditEntries {
  readonly #found = new Map<string, FoundEntry>()
  readonly #gaps = new AuditGaps()

  /** @returns false if the line cannot be read; `audit verify` tells more */
  add(store: string, text: string): boolean {
    try {
      const line = parseAuditLine(text)
      const { incarnation, revision, record } = line
      const id = auditRecordId(line)
      this.#gaps.add(store, id, line)
      if (record.checkpoint === undefined) this.#found.set(`${store} ${id}`, { store, incarnation, revision, record })
      return true
    } catch {
      return false
    }
  }

  /** Where records from `sinceMs` on may be missing. */
  gaps(sinceMs: number): AuditGap[] {
    return this.#gaps.list().filter(({ before }) => timeOf({ stamp: before }) >= sinceMs)
  }

  /** In the order of their stamps, over all tiers and regions. */
  chosen({ key, range, node, person, operation, sinceMs }: AuditFilter): AuditEntry[] {
    const entries = inOrder([...this.#found.values()])
    const isAbout =
      key !== undefined
        ? aboutKey(entries, key.keyspace, hexOf(key.key), range)
        : range === undefined
          ? () => true
          : ({ changes }: AuditRecord) => changes.some((change) => rangeOfChange(change) === String(range))
    return entries.filter(
      ({ record }) =>
        timeOf(record) >= sinceMs &&
        (person === undefined || isCalledBy(record, person)) &&
        (operation === undefined || isPartOf(record, operation)) &&
        (node === undefined || record.changes.some((change) => change.key === nodeKey(node))) &&
        isAbout(record),
    )
  }
}

/** By their stamps. One from a wrong clock is above that of the reset after it: its record comes just before that reset. */
function inOrder(entries: readonly FoundEntry[]): AuditEntry[] {
  const resets = entries.filter(({ record }) => record.changes.some(({ key }) => key === STAMP_KEY))
  const placeOf = ({ store, incarnation, revision, record }: FoundEntry): string =>
    resets
      .filter(
        (reset) =>
          reset.store === store && reset.incarnation === incarnation && Number(reset.revision) > Number(revision),
      )
      .reduce((least, { record: { stamp } }) => (stamp < least ? stamp : least), record.stamp)
  return entries
    .map((entry) => ({ entry, place: placeOf(entry) }))
    .toSorted((a, b) => compare(a.place, b.place) || Number(a.entry.revision) - Number(b.entry.revision))
    .map(({ entry }) => entry)
}

const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)
const hexOf = (key: Key): string => Buffer.from(key, 'latin1').toString('hex')

/** Splits and merges give the key to other ranges. Records of a region name only the range. */
function aboutKey(
  entries: readonly AuditEntry[],
  keyspace: KeyspaceName,
  hex: string,
  present: number | undefined,
): (record: AuditRecord) => boolean {
  const ranges = new Set(present === undefined ? [] : [String(present)])
  const prefix = keyspacePrefix(keyspace)
  const holds = ({ key, about }: AuditChange): boolean => {
    if (!key.startsWith(prefix)) return false
    const end = about?.['end'] ?? ''
    return key.slice(prefix.length) <= hex && (end === '' || hex < end)
  }
  for (const { record } of entries) {
    for (const change of record.changes)
      if (holds(change) && change.about?.['rangeId'] !== undefined) ranges.add(change.about['rangeId'])
  }
  return ({ changes }) =>
    changes.some((change) => {
      if (change.key.startsWith(RANGE_PREFIX)) return holds(change)
      return ranges.has(rangeOfChange(change))
    })
}
