import { MeridianError } from '@meridian/topology'
import { quoteText } from '../../../db/quoting.ts'
import { newId } from '../../../stored/names.ts'
import { as } from '../../definitions/statement.ts'
import { dropNewIndexes, settingsSql } from '../journal.ts'
import type { IndexJournal, TransactionJournal } from '../journal.ts'
import {
  commitRecordSql,
  leaveRecord,
  LOGIN_LOCKS,
  NOTE_CHANGE,
  openRecord,
  prepareRecord,
  undoRecord,
} from '../record.ts'
import { errorIn } from '../wire.ts'
import type { Wire } from '../wire.ts'
import type { Classified } from './classify.ts'
import { inAll } from './databases.ts'
import type { Databases, Member } from './databases.ts'
import { quoteRelation } from './rewrite.ts'

// Runs a migration tool's statements that allow no transaction, such as VACUUM and CREATE INDEX CONCURRENTLY, in every
// region's database for `meridian schema run`. The application's writes go on. The lead is the database that has the tool's
// own session; each other database has a `follower` connection for the statement, and all have a `control` connection for
// bookkeeping.

/** A statement that allows no transaction, as protocol messages, with the tool's session settings. */
export interface StandaloneStatement {
  readonly databases: Databases
  readonly lead: Wire
  readonly settings: TransactionJournal['settings']
  readonly bytes: Buffer
}

const wireOf = ({ lead }: StandaloneStatement, { follower }: Member): Wire => follower ?? lead

/** Runs the statement in all databases. Returns the response of one in which it failed, or otherwise the lead's. */
export async function runEverywhere(
  alone: StandaloneStatement,
  before: (member: Member) => Promise<void> = async () => {},
): Promise<Buffer[]> {
  const { members } = alone.databases
  try {
    await inAll(members.slice(1), (member) => wireOf(alone, member).run(settingsSql(alone.settings)))
    await inAll(members, before)
    const answers = await inAll(members, (member) => wireOf(alone, member).send(alone.bytes))
    return answers.find((answer) => errorIn(answer)) ?? answers[0] ?? []
  } finally {
    for (const { follower } of members) follower?.run('reset all; reset role').catch(() => {})
  }
}

/**
 * Runs `CREATE INDEX CONCURRENTLY` everywhere, and drops the index again unless all builds succeed. Each database first gets
 * a record of the table's existing indexes, so that its agent (the process that manages it) can clean up if this command
 * dies.
 */
export async function buildIndex(alone: StandaloneStatement, { node }: Classified): Promise<Buffer[]> {
  const { members } = alone.databases
  const table = quoteText(quoteRelation(as(node, 'IndexStmt')?.relation))
  const [id, journals] = [newId(), new Map<Member, IndexJournal>()]
  const record = async (member: Member): Promise<void> => {
    const journal = await wireOf(alone, member).ask<IndexJournal>(
      `select from pg_advisory_lock_shared(${LOGIN_LOCKS.record});
       select json_build_object('table', coalesce(to_regclass(${table})::oid::int8, 0),
         'indexes', array(select indexrelid::int8 from pg_index where indrelid = to_regclass(${table})))`,
    )
    journals.set(member, journal)
    await member.control.use(async (db) => {
      await openRecord(db, id, undefined)
      await prepareRecord(db, id, journal)
    })
  }
  const undo = (): Promise<unknown> =>
    Promise.allSettled(
      [...journals].map(([member, journal]) =>
        member.control.use(async (db) => {
          await dropNewIndexes(db, journal)
          await undoRecord(db, id)
        }),
      ),
    )
  try {
    const answer = await runEverywhere(alone, record).catch(async (error: unknown) => {
      await undo()
      throw error
    })
    if (errorIn(answer) !== undefined) await undo()
    else {
      const results = await Promise.allSettled(
        members.map(({ control }) => control.use((db) => db.query(`${NOTE_CHANGE}; ${commitRecordSql(id)}`))),
      )
      if (results.every(({ status }) => status === 'rejected'))
        throw new MeridianError(
          'OUTCOME_UNKNOWN',
          'no database has confirmed the index. The agents keep it everywhere or nowhere',
        )
    }
    return answer
  } finally {
    await Promise.allSettled(
      members.map(async (member) => {
        await wireOf(alone, member)
          .run(`select from pg_advisory_unlock_shared(${LOGIN_LOCKS.record})`)
          .catch(() => {})
        await member.control.use(leaveRecord)
      }),
    )
  }
}
