import { isMeridianError, rangeContains } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { rows, value } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { readInstallation } from '../../install/installation.ts'
import { keyOfTenant } from '../../keys.ts'
import type { KeyType } from '../../keys.ts'
import { ALL_ROWS } from '../agent-sql.ts'
import { newId, publicationName } from '../names.ts'
import type { Action, LostFrom } from '../plan/step.ts'
import { keysOf, startOf } from '../state.ts'
import type { Copy } from '../state.ts'
import { durably, storeCopy } from '../steps/context.ts'
import type { StepContext } from '../steps/context.ts'
import { copySpare, dropSlot } from '../steps/slots.ts'
import { changeOf, DROPPED, tableFacts } from './changes.ts'
import type { Change } from './changes.ts'
import { parseMessage } from './pgoutput.ts'
import type { Relation } from './pgoutput.ts'
import { scriptOf } from './script.ts'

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
const PASSED =
  "the new owner's slot has passed some that it lacks. It was restored, or something else has read the slot"

/** An entry ends after this many characters. A character has up to three bytes. */
const ENTRY_CHARS_MAX = 256 * 1024
const MESSAGES_PER_FETCH = 500
/** Every server reads values in these forms alike. `meridian.replay` sets the same. */
export const OUTPUT = {
  datestyle: 'ISO',
  intervalstyle: 'iso_8601',
  extra_float_digits: '3',
  bytea_output: 'hex',
  timezone: 'UTC',
}

/** Stores the transactions that the successor lacks. In the same commit, the copy stops owing them. */
export async function listLost(context: StepContext, action: Extract<Action, { kind: 'list' }>): Promise<void> {
  const { db, local, log } = context
  const { copy, successor, from, unchanged } = action
  const { shard } = successor
  // The slot itself may be in use.
  const slot = `meridian_list_${newId()}`
  if (from?.slot !== undefined)
    await db.query('select pg_copy_logical_replication_slot($1, $2, true)', [from.slot, slot])
  else if (from !== undefined) await copySpare(db, slot, from.lsn)
  const gap = action.gap ?? (from?.marks && !(await hasMarks(db, slot, from.marks)) ? PASSED : undefined)
  const store = ({ id, committedMs, document, statements }: Entry): Promise<unknown> =>
    db.query(
      `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements)
       values ($1, $2, $3, $4, $5, $6, $7)`,
      [shard, copy.position.generation, successor.generation, id, committedMs, document, statements],
    )
  let entries = 0
  const list = async (): Promise<void> => {
    for await (const entry of from === undefined ? [] : decode(db, slot, from, copy)) {
      await store(entry)
      entries += 1
    }
    let next: Copy = { ...keysOf(copy), state: 'void', shard, was: startOf(successor) }
    if (gap !== undefined) {
      const document = JSON.stringify({ unlisted: unlistedText(gap) })
      await store({ id: UNLISTED, committedMs: local.nowMs, document, statements: '' })
      next = { ...copy, state: 'kept', shard }
    } else if (entries === 0 && unchanged !== undefined) next = { ...copy, state: 'sealed', position: unchanged }
    await storeCopy(db, copy, next)
  }
  await durably(db, list, OUTPUT)
  await dropSlot(db, slot)
  if (entries > 0 || gap !== undefined) log.warn({ shard, entries, gap }, 'lost transactions put into quarantine')
}

/** A message of an insert or an update begins with its letter and the oid of its table. */
async function hasMarks(db: Database, slot: string, { term, count }: Required<LostFrom>['marks']): Promise<boolean> {
  const found = await value<number>(
    db,
    `select count(*)::int from pg_logical_slot_peek_binary_changes($1, null, null, 'proto_version', '1', 'publication_names', $2)
     where substr(data, 1, 1) in ('I', 'U') and substr(data, 2, 4) = oidsend('meridian.mark'::regclass)
       and position(convert_to($3, 'UTF8') in data) > 0`,
    [slot, publicationName(term), term.id],
  )
  return (found ?? 0) >= count
}

/** The transactions after `from` that changed rows of these keys, in the order of their commits. It needs a transaction. */
export async function* decode(db: Database, slot: string, from: LostFrom, keys: KeyRange): AsyncGenerator<Entry> {
  const { keyType } = await readInstallation(db)
  const tables = await tableFacts(db)
  const relations = new Map<number, Relation>()
  await db.query(
    `declare messages no scroll cursor for select data
     from pg_logical_slot_peek_binary_changes($1, null, null, 'proto_version', '1', 'publication_names', $2)`,
    [slot, ALL_ROWS],
  )
  let head = { commitLsn: 0, committedMs: 0, xid: 0 }
  let changes: Change[] = []
  let chars = 0
  for (let isLast = false; !isLast;) {
    const fetched = await rows<{ data: Buffer }>(db, `fetch ${MESSAGES_PER_FETCH} from messages`)
    isLast = fetched.length < MESSAGES_PER_FETCH
    for (const message of fetched.map(({ data }) => parseMessage(data))) {
      if (message.kind === 'begin') head = message
      else if (message.kind === 'relation') relations.set(message.relation.oid, message.relation)
      else if ('oid' in message && head.commitLsn >= from.lsn) {
        const [relation, table = DROPPED] = [relations.get(message.oid), tables.get(message.oid)]
        const change = relation && changeOf(message, relation, table)
        if (change === undefined || !mayBelong(change, keyType, keys)) continue
        changes.push(change)
        // Its statement is about as long.
        chars += 2 * JSON.stringify(change).length
      }
      if (changes.length === 0 || (message.kind !== 'commit' && chars < ENTRY_CHARS_MAX)) continue
      const [document, statements] = [JSON.stringify({ changes }), scriptOf(changes, [...tables.values()])]
      yield { id: String(head.xid), committedMs: head.committedMs, document, statements }
      changes = []
      chars = 0
    }
  }
  await db.query('close messages')
}

/** A row whose table was dropped since, or whose tenant column was renamed, is listed rather than left out. */
function mayBelong({ tenant }: Change, type: KeyType, keys: KeyRange): boolean {
  try {
    return tenant === null || rangeContains(keys, keyOfTenant(type, tenant))
  } catch (error) {
    if (isMeridianError(error)) return true
    throw error
  }
}
