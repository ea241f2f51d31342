import { keyBytes } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import { byStart, holds, keysOf, minus } from '../../db/key-sets.ts'
import { durably } from '../../stored/durably.ts'
import { homeKeys } from '../../stored/home-keys.ts'
import { newId } from '../../stored/names.ts'
import { dropSlot } from '../../stored/remove-streams.ts'
import { firstMissingLsn } from '../../stored/state-queries.ts'
import type { Copy } from '../../stored/state.ts'
import type { ActionOf } from '../plan/step.ts'
import { recordSuccessors } from '../proof/successors.ts'
import type { StepContext } from '../steps/context.ts'
import { storeCopies, voided } from '../steps/copies.ts'
import { copySlot } from '../steps/slots.ts'
import { decodeLost, entryOf, OUTPUT, ownLsn } from './decode.ts'
import type { Entry } from './decode.ts'
import { closeHalves, closeReferrers } from './halves.ts'
import type { Rest } from './halves.ts'

// Prevents a takeover (region failover) from losing acknowledged transactions silently.
//
// Example: us-east has committed up to LSN 900 when it is cut off, and its standby eu-west takes over at 800. When us-east
// returns, its agent decodes the WAL from 800 on, with a copy of a slot that has kept it. It stores each transaction on the
// affected keys in the quarantine, the table `meridian.lost`, as JSON and as SQL that the operator can replay.
//
// An ownership is the time for which one database takes the writes of a key range, and its successor is the next
// owner's. A list has a `gap` if some of its transactions cannot be decoded.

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
  const store = async (list: List, { id, committedMs, document, statements }: Entry): Promise<string> => {
    const { copy, successor } = list
    const n = await value<string>(
      db,
      `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements)
       values ($1, $2, $3, $4, $5, $6, $7) returning n`,
      [successor.shard, copy.position.generation, successor.position.generation, id, committedMs, document, statements],
    )
    withLosses.add(list)
    entries += 1
    return String(n)
  }
  // A range with nothing but global rows is taken over without its region's tenants, and without a person's consent.
  const ofGlobalRows = parts.find((part) => local.hasGlobalRows && holds([homeKeys(local.keyType)], part))
  const storeAll = async (): Promise<void> => {
    const halves = new Map<string, Rest>()
    for await (const piece of earliest ? decodeLost(db, slot, parts, ownLsn, ofGlobalRows !== undefined) : []) {
      const { part, changes, commit, rest } = piece
      if (changes.size === 0) {
        withLostClaims.add(part.list)
        continue
      }
      const n = await store(part.list, entryOf(piece, { id: String(commit.xid), request: rest.request }))
      if (part === ofGlobalRows) halves.set(n, rest)
    }
    if (halves.size > 0) {
      await closeHalves(db, halves)
      const owned = local.copies.filter(({ state }) => state === 'leading')
      await closeReferrers(db, local.keyType, minus(owned, parts), false)
    }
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
  // The list omits every transaction that the successors have, so from now on this database relies on them for those.
  await recordSuccessors(
    db,
    lists.map(({ successor }) => successor.position),
  )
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
