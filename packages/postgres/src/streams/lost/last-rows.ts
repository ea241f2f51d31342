import { lastAtOrBelow } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import { byStart } from '../../db/key-sets.ts'
import { homeTenant, keyOfTenant } from '../../db/keys.ts'
import { CLAIMS } from '../../db/tables-file.ts'
import { isSame } from '../../setup/catalog.ts'
import { durably } from '../../stored/durably.ts'
import { readInstallation } from '../../stored/installation.ts'
import type { Position, Ownership, VoidCopy } from '../../stored/state.ts'
import type { ActionOf } from '../plan/step.ts'
import { tablesOf } from '../proof/compare-copy.ts'
import type { Batch } from '../schedule.ts'
import type { StepContext } from '../steps/context.ts'
import { storeCopies, voided } from '../steps/copies.ts'
import { ownRows } from '../verify/compare.ts'
import { UNLISTED, unlistedDocument, unlistedText } from './list-lost.ts'
import { releaseIfListed } from './quarantine.ts'

// Protects writes that may exist only in a standby's outdated (`void`) copy of a key range, before that copy is deleted.
// For example, us-east fails and eu-west takes over, but ap-south had received more of us-east's commits than eu-west.
// While us-east cannot list them, ap-south saves its rows that differ from eu-west's in the quarantine: the table
// `meridian.lost`, which the operator reviews.

/** If a copy's differing rows have more characters than this, they stay in their tables instead of being saved. */
const SAVED_CHARS_MAX = 32 * 2 ** 20

const UNSURE = 'Some may differ only because the owner has changed them since, and a lost DELETE leaves no row to save.'

interface SavedRows {
  readonly copy: VoidCopy
  /** The new owner's record of the range, if it is known. */
  readonly successor: Ownership | undefined
  readonly documents: readonly string[]
  /** The rows stay in their tables. */
  readonly keeps: boolean
  /** How far the copy had the former owner's writes. If set, the entries may be dropped once that database responds. */
  readonly at?: Position | undefined
  /** The position of the database that the rows were compared with. */
  readonly peerAt?: Position | undefined
}

/** Stores the quarantine entries. The same commit flags the copy's rows as kept, or allows their deletion. */
async function store(
  { db, local, log }: StepContext,
  { copy, successor, documents, keeps, at, peerAt }: SavedRows,
): Promise<void> {
  const { shard, was } = copy
  const generation = was?.generation ?? 0
  await durably(db, async () => {
    await db.query(
      `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, statements, saved_at, document)
       select $1, $2, $3, $4, $5, '', $6, unnest($7::text[])`,
      [
        shard,
        generation,
        successor?.position.generation ?? generation,
        UNLISTED,
        local.nowMs,
        JSON.stringify(at),
        documents,
      ],
    )
    await storeCopies(db, local, [
      keeps ? { ...voided(copy), isKept: true, ownerAt: peerAt } : voided(copy, peerAt ?? successor?.position),
    ])
  })
  if (documents.length > 0) log.warn({ shard, keeps }, 'writes that the owner may lack put into quarantine')
}

/** Says in the quarantine that writes are lost which no database can list. */
export async function noteUnlisted(context: StepContext, actions: readonly ActionOf<'note-unlisted'>[]): Promise<void> {
  for (const action of actions) {
    const where = action.keeps ? ` The database of ${context.self} keeps its rows, which have them.` : ''
    await store(context, { ...action, documents: [unlistedDocument(unlistedText(action.why) + where, action.copy)] })
  }
}

/** Puts the rows that the owner lacks, or has with other values, into the quarantine. Then the copy may be deleted. */
export async function saveRows(context: StepContext, actions: Batch<ActionOf<'save-rows'>>): Promise<void> {
  const owner = await context.connectTo(actions[0].peer)
  // Few copies have differing rows, so one scan for all of them first finds out which.
  const copies = actions.map(({ copy }) => copy).toSorted(byStart)
  const differing = copies.length === 1 ? new Set(copies) : await differingCopies(context.db, owner, copies)
  const { saved = [], equal = [] } = Object.groupBy(actions, ({ copy }) => (differing.has(copy) ? 'saved' : 'equal'))
  await durably(context.db, () =>
    storeCopies(
      context.db,
      context.local,
      equal.map(({ copy, peerAt }) => voided(copy, peerAt)),
    ),
  )
  for (const action of saved) await saveCopy(context, owner, action)
}

/** The replicated tables with rows of these copies, except for the claims of unique values, which the agents rebuild. */
async function savedTables(db: Database, copies: readonly VoidCopy[]): ReturnType<typeof tablesOf> {
  return (await tablesOf(db, copies, false)).filter(({ table }) => !isSame(table, CLAIMS))
}

async function differingCopies(
  db: Database,
  owner: Database,
  copies: readonly VoidCopy[],
): Promise<Set<VoidCopy | undefined>> {
  const { keyType } = await readInstallation(db)
  const differing = new Set<VoidCopy | undefined>()
  // `ownRows` yields the rows that only this database has.
  for (const { column = '', rows } of await savedTables(db, copies)) {
    for await (const found of ownRows(rows, db, owner))
      for (const row of found)
        differing.add(copies[lastAtOrBelow(copies, keyOfTenant(keyType, row[column] ?? homeTenant(keyType)))])
  }
  return differing
}

async function saveCopy(
  context: StepContext,
  owner: Database,
  { copy, ownership, at, peerAt }: ActionOf<'save-rows'>,
): Promise<void> {
  const { db, self, local } = context
  const why = unlistedText(
    at === undefined
      ? `the copy of ${self} differed from the owner's`
      : `${at.node} does not answer, and ${self} had more of its writes than the new owner`,
  )
  const collect = async (): Promise<string[] | undefined> => {
    const documents: string[] = []
    let chars = 0
    for (const { table, column = '', rows } of await savedTables(db, [copy])) {
      for await (const found of ownRows(rows, db, owner)) {
        const { schema, name } = table
        const changes = found.map((row) => ({
          operation: 'keep',
          schema,
          table: name,
          tenant: row[column] ?? homeTenant(local.keyType),
          new: row,
        }))
        const unlisted = `${why} These are its rows that the owner lacks, or has with other values. ${UNSURE}`
        const document = unlistedDocument(unlisted, copy, changes)
        documents.push(document)
        chars += document.length
        if (chars > SAVED_CHARS_MAX) return undefined
      }
    }
    return documents
  }
  const saved = await collect()
  const documents = saved ?? [unlistedDocument(`${why} It keeps its rows.`, copy)]
  await store(context, { copy, successor: ownership, documents, keeps: saved === undefined, at, peerAt })
}

/**
 * Drops saved rows if the database that wrote them has them too (`isKnown`). Otherwise they stay until an operator
 * drops them.
 */
export function settleSaved(db: Database, shard: ShardId, at: string, isKnown: boolean): Promise<void> {
  const change = isKnown ? 'delete from meridian.lost' : 'update meridian.lost set saved_at = null'
  return durably(db, async () => {
    await db.query(`${change} where shard = $1 and saved_at = $2`, [shard, at])
    await releaseIfListed(db, [shard])
  })
}
