import { getOrInsert, isMeridianError, keyBytes, lastAtOrBelow, rangeContains } from '@meridian/topology'
import type { KeyRange, NodeId } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import { byStart, keysOf } from '../../db/key-sets.ts'
import { keyOfTenant } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { CLAIMS } from '../../db/tables-file.ts'
import { durably } from '../../stored/durably.ts'
import { hasHome } from '../../stored/home-keys.ts'
import { readInstallation } from '../../stored/installation.ts'
import { newId } from '../../stored/names.ts'
import { dropSlot } from '../../stored/remove-streams.ts'
import { firstMissingLsn } from '../../stored/state-queries.ts'
import type { Copy } from '../../stored/state.ts'
import type { ActionOf } from '../plan/step.ts'
import type { StepContext } from '../steps/context.ts'
import { storeCopies, voided } from '../steps/copies.ts'
import { copySlot } from '../steps/slots.ts'
import { changeOf, DROPPED, tableFacts } from './changes.ts'
import type { Change } from './changes.ts'
import { peekMessages } from './peek-messages.ts'
import type { Relation } from './pgoutput.ts'
import { scriptOf } from './script.ts'
import { lossTest } from './skipped.ts'
import type { Applied } from './skipped.ts'

// Prevents a takeover (region failover) from losing acknowledged transactions silently.
//
// Example: us-east has committed up to LSN 900 when it is cut off, and its standby eu-west takes over at 800. When us-east
// returns, its agent decodes the WAL from 800 on, with a copy of a slot that has kept it. It stores each transaction on the
// affected keys in the quarantine, the table `meridian.lost`, as JSON and as SQL that the operator can replay.
//
// An ownership is the time for which one database takes the writes of a key range, and its successor is the next
// owner's. A list has a `gap` if some of its transactions cannot be decoded.

/** A transaction, or a part of a large one. */
interface Entry {
  readonly id: string
  readonly committedMs: number
  readonly document: string
  readonly statements: string
}

/** The id of the entry that says that the list is not complete. */
export const UNLISTED = 'unlisted'

export const unlistedText = (why: string): string => `Transactions may be missing from this list: ${why}.`

/**
 * The document of an {@link UNLISTED} entry. It has the key range in hex, which names the tenants even after the shard
 * is gone.
 */
export function unlistedDocument(unlisted: string, { start, end }: KeyRange, changes?: readonly object[]): string {
  const keys = [start, end].map((key) => Buffer.from(keyBytes(key)).toString('hex'))
  return JSON.stringify({ unlisted, keys, changes })
}

/** An entry ends after this many characters. A character has up to three bytes. */
const ENTRY_CHARS_MAX = 256 * 1024
/** Settings under which values are printed in forms that every server parses alike. `meridian.replay` sets the same. */
export const OUTPUT = {
  datestyle: 'ISO',
  intervalstyle: 'iso_8601',
  extra_float_digits: '3',
  bytea_output: 'hex',
  timezone: 'UTC',
}

type List = ActionOf<'list-lost'>

/** Stores the transactions that the new owners lack, in one pass over the WAL. The same commit records that they are listed. */
export async function listLost({ db, local, log }: StepContext, lists: readonly List[]): Promise<void> {
  // `from` is the slot and LSN at which decoding starts. A list without it has nothing to decode.
  const parts = lists
    .flatMap((list) => (list.from ? [{ ...keysOf(list.copy), ...list.from, list }] : []))
    .toSorted(byStart)
  const [earliest] = parts.toSorted((a, b) => firstMissingLsn(a) - firstMissingLsn(b))
  const slot = `meridian_list_${newId()}`
  if (earliest !== undefined) await copySlot(db, slot, { slot: earliest.slot, lsn: firstMissingLsn(earliest) })
  const withLosses = new Set<List>()
  /** Lost claims get no entry, but the rows differ from the new owner's all the same. */
  const withLostClaims = new Set<List>()
  let entries = 0
  const store = async (list: List, { id, committedMs, document, statements }: Entry): Promise<void> => {
    const { copy, successor } = list
    await db.query(
      `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements)
       values ($1, $2, $3, $4, $5, $6, $7)`,
      [successor.shard, copy.position.generation, successor.position.generation, id, committedMs, document, statements],
    )
    withLosses.add(list)
    entries += 1
  }
  const storeAll = async (): Promise<void> => {
    const entriesFound =
      earliest === undefined ? [] : decode(db, slot, parts, undefined, ({ list }) => withLostClaims.add(list))
    for await (const entry of entriesFound) await store(entry.part.list, entry)
    for (const list of lists) {
      if (list.gap === undefined) continue
      const document = unlistedDocument(unlistedText(list.gap), list.copy)
      await store(list, { id: UNLISTED, committedMs: local.nowMs, document, statements: '' })
    }
    await storeCopies(
      db,
      local,
      lists.map((list) => listed(list, withLosses.has(list) || withLostClaims.has(list))),
    )
  }
  await durably(db, storeAll, OUTPUT)
  await dropSlot(db, slot)
  const [first] = withLosses
  if (first !== undefined)
    log.warn(
      { shard: first.successor.shard, ranges: withLosses.size, entries, gap: first.gap },
      'lost transactions put into quarantine',
    )
}

/**
 * The state of a former owner's rows once its list is stored. If the list has a gap, they are `kept` or saved. Otherwise they are `sealed` (fit to
 * resume replication) if they equal what the new owner began with, or else given up.
 */
export function listed({ copy, successor, unchanged, gap, savesRows }: List, hasLost: boolean): Copy {
  const { position, history, tables } = copy
  const still = { ...keysOf(copy), shard: successor.shard, history, tables }
  if (gap !== undefined && savesRows) return voided(still, { ...position, differs: true })
  if (gap !== undefined) return { ...still, state: 'kept', position, ownerAt: successor.position }
  return hasLost || unchanged === undefined
    ? voided(still, successor.position)
    : { ...still, state: 'sealed', position: unchanged }
}

/** A key range, and how much of its transactions the new owner has applied. */
type Part = KeyRange & Applied

/** What is the same in every database that lists a transaction. All but the id goes into its document. */
export interface Identity {
  readonly id: string
  readonly source?: NodeId
  /** The id of a mixed transaction's request, if these are its global rows. */
  readonly request?: string
}

/** The apply worker of one subscription. */
export interface Applier {
  /** The name of its replication origin. */
  readonly origin: string
  /** Names the transaction whose commit ends at this LSN of the source. Undefined if it is not lost after all. */
  readonly identify: (lsn: number) => Identity | undefined
}

/**
 * Decodes the transactions that changed rows of these parts, in commit order. Call it in a transaction. Each document
 * has its commit LSN and the ordinal of each change, so that a reader can reassemble a transaction that spans several
 * shards.
 *
 * @param applier if set, only the transactions that it has applied count, and the LSNs of the parts are the source's.
 * @param onLostClaim is called for each lost change of a claim, which is not listed
 */
export async function* decode<P extends Part>(
  db: Database,
  slot: string,
  parts: readonly P[],
  applier?: Applier,
  onLostClaim?: (part: P) => void,
): AsyncGenerator<Entry & { readonly part: P }> {
  const { keyType } = await readInstallation(db)
  const tables = await tableFacts(db)
  const isLost = await lossTest(db, slot, parts)
  const relations = new Map<number, Relation>()
  let head = { commitLsn: 0, committedMs: 0, xid: 0 }
  /** The LSN of the present transaction in the database that first committed it. Undefined if the transaction does not count. */
  let lsn: number | undefined
  const found = new Map<P, Map<number, Change>>()
  let place = 0
  let chars = 0
  for await (const message of peekMessages(db, slot)) {
    if (message.kind === 'begin') [head, place, lsn] = [message, 0, applier ? undefined : message.commitLsn]
    else if (message.kind === 'origin' && message.name === applier?.origin) lsn = message.lsn
    else if (message.kind === 'relation') relations.set(message.relation.oid, message.relation)
    else if ('oid' in message && lsn !== undefined) {
      const [relation, table = DROPPED] = [relations.get(message.oid), tables.get(message.oid)]
      if (relation === undefined) continue
      // The agents rebuild the claims of unique values from the rows.
      if (relation.schema === CLAIMS.schema && relation.name === CLAIMS.name) {
        for (const part of parts) if (hasHome(keyType, part) && isLost(part, lsn)) onLostClaim?.(part)
        continue
      }
      for (const change of byPart(changeOf(message, relation, table, keyType), keyType, parts)) {
        place += 1
        for (const part of partsOf(change, keyType, parts)) {
          if (!isLost(part, lsn)) continue
          getOrInsert(found, part, () => new Map()).set(place, change)
          // Count twice, because the change's SQL statement is about as long as its JSON.
          chars += 2 * JSON.stringify(change).length
        }
      }
    }
    // Yield at each commit, and inside a transaction that is too large for one entry.
    if (message.kind !== 'commit' && chars < ENTRY_CHARS_MAX) continue
    const identity = applier ? applier.identify(lsn ?? 0) : { id: String(head.xid) }
    for (const [part, byPlace] of found) {
      if (identity === undefined) break
      const { id, ...named } = identity
      const changes = [...byPlace.values()]
      const document = JSON.stringify({ changes, lsn: head.commitLsn, places: [...byPlace.keys()], ...named })
      const statements = scriptOf(changes, [...tables.values()])
      yield { part, id, committedMs: head.committedMs, document, statements }
    }
    found.clear()
    chars = 0
  }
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
