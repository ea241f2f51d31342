import type { LostTransaction, QuarantinedEntry } from '@meridian/protocol'
import { EVERY_KEY, isMeridianError, keyOfHex, spanOfTenant } from '@meridian/topology'
import type { KeyRange, KeyType, NodeId, RegionId } from '@meridian/topology'

/** The id of an entry that says that transactions are missing from the list. */
const UNLISTED = 'unlisted'

/** What the agent of one database has in quarantine, in all its shards. */
export interface NodeEntries {
  readonly region: RegionId
  readonly node: NodeId
  readonly entries: readonly QuarantinedEntry[]
}

/** Keys that a transaction has changed, in the term that lost them. */
export interface LostKeys extends KeyRange {
  readonly generation: bigint
  readonly supersededBy: bigint
}

export interface Keeper extends Pick<NodeEntries, 'region' | 'node'> {
  readonly indexes: readonly bigint[]
}

/** A lost transaction with its rows of all shards, or an entry `unlisted`. */
export interface WholeTransaction extends LostTransaction {
  readonly region: RegionId
  readonly node: NodeId
  /** Its entries in each database. Every standby that had received it lists a transaction that a promotion has lost. */
  readonly keepers: readonly Keeper[]
  /** Null stands for tenants that are not known. Global rows are those of the lowest tenant. */
  readonly tenants: readonly (string | null)[]
  /** Where its tenant is not known: all keys that it may have changed. */
  readonly keys: readonly LostKeys[]
  /** For the global rows of a transaction outside the home: the keys of its tenant, whose takeover has lost them. */
  readonly lostWith?: LostKeys
  /** The tenants that stay closed until it is repeated or dropped, if there are any. Null stands for all. */
  readonly closes?: { readonly tenants: readonly (string | null)[]; readonly keys: readonly KeyRange[] }
  /** Why transactions are missing from the list. Present only in such an entry. */
  readonly unlisted: string | undefined
  readonly lsn: number | undefined
}

/** As the agent writes it. Before 0.6.0 it had no `lsn`, `places` and `keys`. */
interface Document {
  readonly changes?: readonly { readonly tenant: string | null; readonly newTenant?: string }[]
  readonly ofTenant?: string
  readonly closes?: readonly (string | null)[]
  /** Set by a standby: the database that has committed the transaction, and has lost it in a promotion. */
  readonly source?: string
  /** Identifies the global rows of a mixed transaction, which the database of its tenant may list as well as the standbys. */
  readonly request?: string
  readonly lsn?: number
  readonly places?: readonly number[]
  readonly unlisted?: string
  readonly keys?: readonly [string, string]
}

interface Part extends Pick<NodeEntries, 'region' | 'node'> {
  readonly entry: QuarantinedEntry
  readonly index: bigint
  readonly transaction: LostTransaction
  readonly document: Document
}

/** Each transaction once, in the order of the commits. Entries `unlisted` come first. */
export function wholeTransactions(nodes: readonly NodeEntries[], type: KeyType): WholeTransaction[] {
  // PostgreSQL uses the id of a transaction again after a wraparound or a restore.
  const groups = Map.groupBy(nodes.flatMap(partsOf), ({ region, node, index, transaction, document }) =>
    transaction.id === UNLISTED
      ? `${region} ${node} ${index}`
      : (document.request ??
        `${document.source ?? `${region} ${node}`} ${transaction.id} ${transaction.committedWallMs}`),
  )
  const whole = [...groups.values()].flatMap((parts) => wholeOf(parts, type))
  const ofNodes = [...Map.groupBy(whole, ({ region, node }) => `${region} ${node}`).values()]
  const timed = ofNodes.flatMap((all) => {
    const listed = all.filter(({ unlisted }) => unlisted === undefined)
    // In one database, the log has the order even if its clock was set back. Between databases, only the clocks have.
    const hasLog = listed.every(({ lsn }) => lsn !== undefined)
    const rank = ({ lsn = 0, committedWallMs }: WholeTransaction): number => (hasLog ? lsn : committedWallMs)
    let latestMs = 0
    return listed
      .toSorted((a, b) => rank(a) - rank(b))
      .map((each) => ({ each, atMs: (latestMs = Math.max(latestMs, each.committedWallMs)) }))
  })
  return [
    ...ofNodes.flat().filter(({ unlisted }) => unlisted !== undefined),
    ...timed.toSorted((a, b) => a.atMs - b.atMs).map(({ each }) => each),
  ]
}

const partsOf = ({ region, node, entries }: NodeEntries): Part[] =>
  entries
    .flatMap((entry): Part[] => {
      const { transaction } = entry
      const index = entry.entry?.index ?? 0n
      return transaction ? [{ region, node, entry, index, transaction, document: documentOf(transaction) }] : []
    })
    .toSorted((a, b) => Number(a.index - b.index))

function wholeOf(parts: readonly Part[], type: KeyType): WholeTransaction[] {
  const [first] = parts
  if (first === undefined) return []
  const { region, node, transaction, document } = first
  const ofNodes = [...Map.groupBy(parts, (part) => `${part.region} ${part.node} ${part.document.source}`).values()] as [
    Part,
    ...Part[],
  ][]
  const distinct = withoutRepeats(ofNodes)
  const closed = [...new Set(parts.flatMap((part) => part.document.closes ?? []))]
  return [
    {
      ...(distinct.length === 1 ? transaction : { ...transaction, ...joined(distinct) }),
      region,
      node,
      keepers: ofNodes.map((own) => ({
        region: own[0].region,
        node: own[0].node,
        indexes: own.map(({ index }) => index),
      })),
      tenants: [...new Set(parts.flatMap(tenantsOf))],
      keys: parts.flatMap((part) => keysOf(part, type)),
      ...(document.ofTenant !== undefined && { lostWith: { ...spanOf(type, document.ofTenant), ...termOf(first) } }),
      ...(closed.length > 0 && { closes: { tenants: closed, keys: closed.map((each) => spanOf(type, each)) } }),
      unlisted: transaction.id === UNLISTED ? (document.unlisted ?? 'Transactions may be missing.') : undefined,
      lsn: document.lsn,
    },
  ]
}

/**
 * The parts of one transaction that several standbys list, with each tenant's changes only once. A standby has either
 * all changes of a tenant or none. Those of further standbys are placed after those of the first.
 */
function withoutRepeats(ofNodes: readonly (readonly Part[])[]): Part[] {
  const [first = [], ...others] = ofNodes
  const distinct = [...first]
  for (const parts of others) {
    const known = new Set(distinct.flatMap(tenantsOf))
    const last = distinct.flatMap(({ document }) => document.places ?? []).reduce((a, b) => Math.max(a, b), 0)
    for (const part of parts) {
      const { changes = [], places = [] } = part.document
      const added = <T>(items: readonly T[]): T[] => items.filter((_, at) => !known.has(changes[at]?.tenant ?? null))
      if (added(changes).length === 0) continue
      const lines = part.transaction.sql.split('\n')
      const sql = [...lines.slice(0, -changes.length), ...added(lines.slice(-changes.length))].join('\n')
      const document = { changes: added(changes), places: added(places).map((place) => last + place) }
      distinct.push({ ...part, document, transaction: { ...part.transaction, sql } })
    }
  }
  return distinct
}

export function documentOf({ document }: LostTransaction): Document {
  try {
    return (JSON.parse(document) as Document | null) ?? {}
  } catch {
    return {}
  }
}

const tenantsOf = ({ document: { changes } }: Part): (string | null)[] =>
  changes?.flatMap(({ tenant, newTenant }) => (newTenant === undefined ? [tenant] : [tenant, newTenant])) ?? [null]

const termOf = ({ entry }: Part): Omit<LostKeys, keyof KeyRange> => ({
  generation: entry.entry?.token?.generation ?? 0n,
  supersededBy: entry.supersededBy,
})

function keysOf(part: Part, type: KeyType): LostKeys[] {
  const { transaction, document } = part
  const term = termOf(part)
  if (transaction.id !== UNLISTED)
    return [...new Set(tenantsOf(part))].map((each) => ({ ...spanOf(type, each), ...term }))
  const [start = '', end = ''] = document.keys ?? []
  return [{ start: keyOfHex(start), end: keyOfHex(end), ...term }]
}

function spanOf(type: KeyType, tenant: string | null): KeyRange {
  try {
    return tenant === null ? EVERY_KEY : spanOfTenant(type, tenant)
  } catch (error) {
    if (isMeridianError(error)) return EVERY_KEY
    throw error
  }
}

/** The changes in the order in which the transaction made them. One that several shards list comes once. */
function joined(parts: readonly Part[]): Pick<LostTransaction, 'document' | 'sql'> {
  const hasPlaces = parts.every(({ document }) => document.places !== undefined)
  const inOrder = <T>(itemsOf: (part: Part) => readonly T[]): T[] => {
    if (!hasPlaces) return parts.flatMap(itemsOf)
    const placed = parts.flatMap((part) =>
      itemsOf(part).map((item, at) => [part.document.places?.[at] ?? 0, item] as const),
    )
    return [...new Map(placed)].toSorted(([a], [b]) => a - b).map(([, item]) => item)
  }
  const unread = parts.flatMap(({ document }) => (document.changes === undefined ? document : []))
  const changes = inOrder(({ document }) => document.changes ?? [])
  const document = JSON.stringify({ changes, ...(unread.length > 0 && { unread }) })
  if (parts.some(({ transaction }) => transaction.sql === '')) return { document, sql: '' }
  if (!hasPlaces) return { document, sql: parts.map(({ transaction }) => transaction.sql.trimEnd()).join('\n') }
  // A script ends with one line for each change. The lines before prepare the session for them.
  const linesOf = ({ transaction }: Part): string[] => transaction.sql.split('\n')
  const count = (part: Part): number => part.document.places?.length ?? 0
  const preamble = new Set(parts.flatMap((part) => linesOf(part).slice(0, -count(part))))
  return { document, sql: [...preamble, ...inOrder((part) => linesOf(part).slice(-count(part)))].join('\n') }
}
