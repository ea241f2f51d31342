import { MeridianError, messageOf } from '@meridian/topology'
import type { DatabaseAddress } from '../../db/address.ts'
import { passwordOf, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { executeSecretly, seal, unsealed, withoutPasswordLogs } from '../../db/password-logs.ts'
import { quoteName, quoteText } from '../../db/quoting.ts'
import { alterStream, HAS_STREAM_FUNCTIONS } from '../../db/stream-login-sql.ts'
import { MARKS } from '../../stored/names.ts'
import { OWN_SUBSCRIPTION } from '../../stored/remove-streams.ts'
import { conninfoOf, streamParameters } from '../../stored/stream-settings.ts'
import type { StepContext } from './context.ts'

// The SQL with which the agent, the process that manages a database, creates subscriptions to other regions' databases, and
// updates their connection strings. Their password must reach neither the server log nor an error message, and stays in the
// subscription only where `stream-login-sql.ts` cannot put it into a file.

const OID_TRIES_MAX = 100

export interface Source {
  readonly address: DatabaseAddress
  /** The major version of PostgreSQL at the subscriber. */
  readonly major: number
}

/** Runs a statement that contains the source's connection string. `executeSecretly` keeps its text out of the server log. */
async function withConninfo(db: Database, source: Source, statement: (conninfo: string) => string): Promise<void> {
  const password = await passwordOf(source.address)
  try {
    await executeSecretly(db, [statement(quoteText(conninfoOf(source.address, password, source.major)))])
  } catch (error) {
    // The driver's error is not attached as a cause, because it may contain the statement.
    throw new MeridianError('UNAVAILABLE', password ? messageOf(error).replaceAll(password, '***') : messageOf(error))
  }
}

interface Subscribing extends Pick<StepContext, 'twin'> {
  readonly publication: string
  /** Whether PostgreSQL copies the existing rows first (`copy_data`). */
  readonly copies: boolean
}

/**
 * Creates a disabled subscription for the existing slot of the same name. Call it in a transaction. Beside `publication`, it
 * subscribes to `MARKS`, the publication of the source's heartbeat rows, which also announce changes of a range's owner.
 *
 * `streaming` must stay off. Meridian's replica trigger admits or skips each row according to those announcements. With
 * streaming, it would see rows before the announcements that precede their commit. Row filters of many ranges fail with streaming
 * too.
 *
 * PostgreSQL names table synchronization slots after the subscription's oid and the system identifier. Two standbys cloned from
 * one server (twins) could get the same oid, and take each other's slots. So the database number `twin.place` of `twin.count`
 * accepts only an oid with `oid % count === place`, and uses up oids until the next one fits.
 */
export async function subscribe(
  db: Database,
  name: string,
  source: Source,
  { publication, copies, twin }: Subscribing,
): Promise<void> {
  const hasOwnRemainder = (oid = 0): boolean => twin === undefined || oid % twin.count === twin.place
  // Creating and deleting a large object uses up one oid, and reveals the counter.
  const consumeOid = 'select oid, lo_unlink(oid) from lo_create(0) oid'
  const options = [
    `create_slot = false, enabled = false, streaming = off, copy_data = ${copies}`,
    // Apply rows as the subscription's owner, as PostgreSQL 15 does, and not as the owner of each table.
    ...(source.major >= 16 ? ['run_as_owner = true'] : []),
  ]
  const create = (conninfo: string): string =>
    `create subscription ${quoteName(name)} connection ${conninfo} publication ${quoteName(publication)}, ${MARKS} with (${options.join(', ')})`
  await db.query('savepoint subscribe')
  for (let tries = 0; tries < OID_TRIES_MAX; tries++) {
    if (twin !== undefined && !hasOwnRemainder(((await value<number>(db, consumeOid)) ?? 0) + 1)) continue
    await withConninfo(db, source, create)
    // Another session may have taken that oid in between.
    if (hasOwnRemainder(await value<number>(db, `select oid ${OWN_SUBSCRIPTION}`, [name]))) {
      // With `origin = none`, the source sends only its own writes, so no row returns to its sender. In the statement above, this
      // option would cause a warning, which the server logs with the password.
      if (source.major >= 16) await db.query(`alter subscription ${quoteName(name)} set (origin = none)`)
      await usesPasswordFile(db, name, source)
      return
    }
    await db.query('rollback to subscribe')
  }
  throw new MeridianError('UNAVAILABLE', 'other sessions took the oids that were meant for the subscription')
}

/** Gives a subscription the source's address and a password file. Returns false if the database does not allow that. */
async function usesPasswordFile(db: Database, name: string, { address, major }: Source): Promise<boolean> {
  const password = await passwordOf(address)
  if (password === undefined || !(await value(db, `select ${HAS_STREAM_FUNCTIONS}`))) return false
  const connect = `select meridian.connect_stream($1, $2, ${unsealed('$3')})`
  const fields = streamParameters(address, major)
  return (
    (await withoutPasswordLogs(db, async () => value(db, connect, [name, fields, await seal(db, password)]))) === true
  )
}

async function storePassword(db: Database, name: string, source: Source): Promise<void> {
  // The agent may then alter the subscription itself.
  const release = source.major >= 16 ? `${alterStream(name, 'set (password_required = true)')}; ` : ''
  await withConninfo(db, source, (conninfo) => `${release}alter subscription ${quoteName(name)} connection ${conninfo}`)
}

export async function reconnect(db: Database, name: string, source: Source): Promise<void> {
  if (!(await usesPasswordFile(db, name, source))) await storePassword(db, name, source)
}

/**
 * Makes a change for which PostgreSQL connects to the source. No function may run it, so the agent does, and the subscription
 * has the password meanwhile.
 */
export async function alterAtSource(db: Database, name: string, source: Source, change: string): Promise<void> {
  const isSuperuser = await value(db, `select current_setting('is_superuser')::boolean`)
  await (isSuperuser ? reconnect : storePassword)(db, name, source)
  try {
    await db.query(`alter subscription ${quoteName(name)} ${change}`)
  } finally {
    await usesPasswordFile(db, name, source)
  }
}
