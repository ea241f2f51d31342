import { MeridianError, messageOf } from '@meridian/topology'
import type { DatabaseAddress } from '../../db/address.ts'
import { passwordOf, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { withoutPasswordLogs } from '../../db/password-logs.ts'
import { quoteName, quoteText } from '../../db/quoting.ts'
import { MAY_READ_ORIGIN } from '../../setup/install/agent-role.ts'
import { MARKS } from '../../stored/names.ts'
import { OWN_SUBSCRIPTION } from '../../stored/remove-streams.ts'
import { conninfoOf } from '../../stored/stream-settings.ts'
import type { StepContext } from './context.ts'

const OID_TRIES_MAX = 100

export interface Source {
  readonly address: DatabaseAddress
  /** Of the subscriber. */
  readonly major: number
}

async function withConninfo(db: Database, source: Source, statement: (conninfo: string) => string): Promise<void> {
  const password = await passwordOf(source.address)
  try {
    const sql = statement(quoteText(conninfoOf(source.address, password, source.major)))
    await withoutPasswordLogs(db, () => db.query('select meridian.secretly($1)', [sql]))
  } catch (error) {
    // Not as a cause: an error of the driver may hold the statement.
    throw new MeridianError('UNAVAILABLE', password ? messageOf(error).replaceAll(password, '***') : messageOf(error))
  }
}

interface Subscribing extends Pick<StepContext, 'twin'> {
  readonly publication: string
  readonly copies: boolean
}

/**
 * Creates it disabled, for the slot of the same name. Call it in a transaction.
 *
 * `streaming` must stay off. With it, the guard judges rows before the marks that precede their commit, and filters of many
 * ranges fail.
 *
 * The slots of a first copy are named after the subscription's oid and the system identifier. Two standbys that were
 * cloned from one server would take each other's slots, so each of them uses other oids.
 */
export async function subscribe(
  db: Database,
  name: string,
  source: Source,
  { publication, copies, twin }: Subscribing,
): Promise<void> {
  const isOwn = (oid = 0): boolean => twin === undefined || oid % twin.count === twin.place
  const drawOid = 'select oid, lo_unlink(oid) from lo_create(0) oid'
  const options = [
    `create_slot = false, enabled = false, streaming = off, copy_data = ${copies}`,
    ...(source.major >= 16 ? ['run_as_owner = true'] : []),
  ]
  const create = (conninfo: string): string =>
    `create subscription ${quoteName(name)} connection ${conninfo} publication ${quoteName(publication)}, ${MARKS} with (${options.join(', ')})`
  await db.query('savepoint subscribe')
  for (let tries = 0; tries < OID_TRIES_MAX; tries++) {
    if (twin !== undefined && !isOwn(((await value<number>(db, drawOid)) ?? 0) + 1)) continue
    await withConninfo(db, source, create)
    // Another session may have drawn an oid in between.
    if (isOwn(await value<number>(db, `select oid ${OWN_SUBSCRIPTION}`, [name]))) {
      // In the statement above, this option would cause a warning, which the server logs with the password.
      if (source.major >= 16) await db.query(`alter subscription ${quoteName(name)} set (origin = none)`)
      return
    }
    await db.query('rollback to subscribe')
  }
  throw new MeridianError('UNAVAILABLE', 'other sessions took the oids that were meant for the subscription')
}

export const reconnect = (db: Database, name: string, source: Source): Promise<void> =>
  withConninfo(db, source, (conninfo) => `alter subscription ${quoteName(name)} connection ${conninfo}`)

/** An expression for the position up to which a subscription has applied. Services grant the one function or the other. */
export async function originProgressSql(db: Database, oid: string): Promise<string> {
  return (await value(db, `select ${MAY_READ_ORIGIN.progress}`))
    ? `pg_replication_origin_progress('pg_' || ${oid}, true)`
    : `(select nullif(remote_lsn, '0/0') from pg_show_replication_origin_status() where external_id = 'pg_' || ${oid})`
}
