import { keyBytes } from '@meridian/topology'
import type { Key, NodeId } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import type { Moment, News } from '../news.ts'

// Writes marks. A mark is a numbered heartbeat row that a database sends to all its subscribers through logical
// replication, several times a second. It shows them how far they have applied, and describes the sender's schema. It
// can also carry news, such as a range's change of owner, which a trigger at the subscriber then applies in commit
// order.

/** The columns in which a mark differs from the previous one. */
export interface MarkChanges {
  /** With `columns`, digests of the sender's tables. `level` is the progress of its schema changes. */
  readonly tables?: string
  readonly columns?: string
  readonly level?: number
  /** The standby that the sender's commits wait for. */
  readonly synchronous?: NodeId | null
  /** The id of a pause of all writes for a schema change. Null ends the pause. */
  readonly barrier?: string | null
  /** The id of the pause in which the last such change ran. */
  readonly frozen_at?: string | null
  /** The temporary subscription whose ranges pass to the permanent one at this mark. */
  readonly handover?: { readonly stream: string }
}

/** Begins a mark in this transaction, and blocks other marks until the commit. Call it before changing `meridian.copy`. */
export async function nextMark(db: Database, changes: MarkChanges = {}): Promise<Omit<Moment, 'node' | 'id'>> {
  const sql = 'select n::float8, wall_ms::float8 as "wallMs", boot, lsn::float8, tables from meridian.next_mark($1)'
  const [mark] = await rows<Omit<Moment, 'node' | 'id'>>(db, sql, [changes])
  if (mark === undefined) throw new Error('assertion: a mark has no row')
  return mark
}

const hexOf = (key: Key): string => Buffer.from(keyBytes(key)).toString('hex')

/** The argument of `meridian.send_mark`. */
export const encodeNews = (news: News): object => ({
  ...news,
  items: news.items.map((item) => ({ ...item, start: hexOf(item.start), end: hexOf(item.end) })),
})

/** Sends the mark that {@link nextMark} has begun. */
export async function sendMark(db: Database, news: News): Promise<void> {
  await db.query('select meridian.send_mark($1)', [encodeNews(news)])
}

/** Sends a mark without news, in one statement. */
export async function sendHeartbeat(db: Database, changes: MarkChanges = {}): Promise<void> {
  await db.query({
    name: 'meridian beat',
    text: 'select meridian.send_mark(null) from meridian.next_mark($1)',
    values: [changes],
  })
}
