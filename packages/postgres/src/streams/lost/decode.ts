import { getOrInsert, isMeridianError, lastAtOrBelow, rangeContains } from '@meridian/topology'
import type { KeyRange, NodeId } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import { keyOfTenant } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { CLAIMS } from '../../db/tables-file.ts'
import { hasHome } from '../../stored/home-keys.ts'
import { readInstallation } from '../../stored/installation.ts'
import { ALL_ROWS, MARKS } from '../../stored/names.ts'
import { changeOf, DROPPED, tableFacts } from './changes.ts'
import type { Change } from './changes.ts'
import { heldKey } from './halves.ts'
import type { Rest } from './halves.ts'
import { peekMessages } from './peek-messages.ts'
import type { Relation } from './pgoutput.ts'
import { scriptOf } from './script.ts'
import { lossTest } from './skipped.ts'
import type { Applied } from './skipped.ts'

// Decodes lost transactions from this database's WAL, and turns them into entries of the quarantine. A former owner reads
// its own commits after a takeover (`list-lost.ts`). A standby reads the commits that it has applied, after its source
// has lost them in a promotion (`list-received.ts`).

/** A piece ends after this many characters. A character has up to three bytes. */
const PIECE_CHARS_MAX = 256 * 1024
/** Settings under which values are printed in forms that every server parses alike. `meridian.replay` sets the same. */
export const OUTPUT = {
  datestyle: 'ISO',
  intervalstyle: 'iso_8601',
  extra_float_digits: '3',
  bytea_output: 'hex',
  timezone: 'UTC',
}

/** A key range, and how much of its transactions the present owner has. */
type Part = KeyRange & Applied

/** A commit in this database's WAL. */
interface Commit {
  readonly commitLsn: number
  readonly committedMs: number
  readonly xid: number
  /** Set if an apply worker made the commit: its replication origin, and the end of the commit in the source's WAL. */
  readonly origin?: { readonly name: string; readonly lsn: number }
}

/** The LSN of a commit in the WAL to which the LSNs of the parts refer. Undefined if the commit is not from that WAL. */
type LsnOf = (commit: Commit) => number | undefined

/** Selects all commits, by their LSNs in this database. */
export const ownLsn: LsnOf = ({ commitLsn }) => commitLsn

/** Selects the commits that were applied under this replication origin, by their LSNs at the source. */
export const appliedUnder =
  (name: string): LsnOf =>
  ({ origin }) =>
    origin?.name === name ? origin.lsn : undefined

/** What a lost transaction has changed in one part. A large transaction has several pieces. */
interface Piece<P extends Part = Part> {
  readonly part: P
  readonly commit: Commit
  /** The result of {@link LsnOf} for the commit. */
  readonly lsn: number
  /** By their ordinal in the transaction. Empty if only claims of unique values changed, which the agents rebuild from the rows. */
  readonly changes: ReadonlyMap<number, Change>
  /** The script that replays the changes. */
  readonly statements: string
  /** It is shared by the pieces of a transaction, and complete only after the last. */
  readonly rest: Rest
}

/**
 * Decodes the lost changes of these parts, in commit order. Call it in a transaction with the settings {@link OUTPUT}.
 *
 * @param findsRest whether to fill in {@link Piece.rest}
 */
export async function* decodeLost<P extends Part>(
  db: Database,
  slot: string,
  parts: readonly P[],
  lsnOf: LsnOf,
  findsRest = false,
): AsyncGenerator<Piece<P>> {
  const { keyType } = await readInstallation(db)
  const tables = await tableFacts(db)
  const isLost = await lossTest(db, slot, parts)
  const relations = new Map<number, Relation>()
  const found = new Map<P, Map<number, Change>>()
  const changesOf = (part: P): Map<number, Change> => getOrInsert(found, part, () => new Map())
  let commit: Commit = { commitLsn: 0, committedMs: 0, xid: 0 }
  let rest: Rest = { keys: new Set() }
  let place = 0
  let chars = 0
  for await (const message of peekMessages(db, slot, undefined, findsRest ? `${ALL_ROWS},${MARKS}` : ALL_ROWS)) {
    if (message.kind === 'begin') [commit, rest, place] = [message, { keys: new Set() }, 0]
    else if (message.kind === 'origin') commit = { ...commit, origin: message }
    else if (message.kind === 'relation') relations.set(message.relation.oid, message.relation)
    const lsn = lsnOf(commit)
    if (lsn === undefined) continue
    if ('oid' in message) {
      const [relation, table = DROPPED] = [relations.get(message.oid), tables.get(message.oid)]
      if (relation === undefined) continue
      if (relation.schema === 'meridian' && relation.name === 'signal') {
        // The global rows of another database's transaction come with this news (`applied-mixed-sql.ts`).
        const news = changeOf(message, relation, table, keyType).new?.news
        const { mixed, held } = JSON.parse(news ?? '{}') as { mixed?: string; held?: string | null }
        if (mixed !== undefined) rest.request = mixed
        for (const key of held?.split(',') ?? []) rest.keys.add(key)
        continue
      }
      if (relation.schema === CLAIMS.schema && relation.name === CLAIMS.name) {
        for (const part of parts) if (hasHome(keyType, part) && isLost(part, lsn)) changesOf(part)
        continue
      }
      for (const change of byPart(changeOf(message, relation, table, keyType), keyType, parts)) {
        place += 1
        const losing = partsOf(change, keyType, parts).filter((part) => isLost(part, lsn))
        if (findsRest && losing.length === 0 && change.tenant !== null && parts.some((part) => isLost(part, lsn)))
          rest.keys.add(heldKey(keyOfTenant(keyType, change.tenant)))
        for (const part of losing) {
          changesOf(part).set(place, change)
          // Count twice, because the change's SQL statement is about as long as its JSON.
          chars += 2 * JSON.stringify(change).length
        }
      }
    }
    // Yield at each commit, and inside a transaction that is too large for one piece.
    if (message.kind !== 'commit' && chars < PIECE_CHARS_MAX) continue
    for (const [part, changes] of found)
      yield { part, commit, lsn, changes, rest, statements: scriptOf([...changes.values()], [...tables.values()]) }
    found.clear()
    chars = 0
  }
}

/** What is the same in every database that lists a transaction. All but the id goes into its document. */
interface Identity {
  readonly id: string
  readonly source?: NodeId
  /** The id of a mixed transaction's request, if these are its global rows. */
  readonly request?: string | undefined
}

/** A row of the quarantine. */
export interface Entry {
  readonly id: string
  readonly committedMs: number
  readonly document: string
  readonly statements: string
}

/**
 * The document has the commit LSN and the ordinal of each change, so that a reader can reassemble a transaction that spans
 * several shards.
 */
export function entryOf({ commit, changes, statements }: Piece, { id, ...named }: Identity): Entry {
  const document = { changes: [...changes.values()], lsn: commit.commitLsn, places: [...changes.keys()], ...named }
  return { id, committedMs: commit.committedMs, document: JSON.stringify(document), statements }
}

/** A row that passes from one part to another is a delete and an insert: a takeover may have lost only one of them. */
function byPart(change: Change, type: KeyType, parts: readonly Part[]): Change[] {
  const { schema, table, newTenant: tenant, new: row, ...rest } = change
  if (tenant === undefined) return [change]
  const inserted: Change = { operation: 'insert', schema, table, tenant, new: { ...change.old, ...row } }
  if (partsOf(inserted, type, parts)[0] === partsOf(change, type, parts)[0]) return [change]
  return [{ ...rest, schema, table, operation: 'delete' }, inserted]
}

/** The part that a change belongs to. If its table was dropped or its tenant column renamed, it is listed for all parts. */
function partsOf<P extends Part>({ tenant }: Change, type: KeyType, parts: readonly P[]): readonly P[] {
  if (tenant === null) return parts
  try {
    const key = keyOfTenant(type, tenant)
    const part = parts[lastAtOrBelow(parts, key)]
    return part !== undefined && rangeContains(part, key) ? [part] : []
  } catch (error) {
    if (isMeridianError(error)) return parts
    throw error
  }
}
