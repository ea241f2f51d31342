import { setTimeout as delay } from 'node:timers/promises'
import { codeOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteName } from '../db/quoting.ts'
import { alterStream } from '../db/stream-login-sql.ts'
import { signatureOf, STREAM_NAME_PATTERN } from './names.ts'
import { DROP_COPY_ORIGINS } from './own-writes.ts'
import { unpinStreamSettings } from './stream-settings.ts'

// Stops and drops Meridian's streams: the subscriptions and replication slots between the databases of different regions.
// The agent that manages a database drops single ones, and `removeStreams` drops all when Meridian is removed from it.

const IN_USE = '55006'
const TRIES_MAX = 500
export const OWN_SUBSCRIPTION =
  'from pg_subscription where subname = $1 and subdbid = (select oid from pg_database where datname = current_database())'

/**
 * Drops what the agent has made outside the schema `meridian`: subscriptions, slots, publications, origins and settings.
 * Stop the agent first. Slots in other databases stay until their agents drop them.
 */
export async function removeStreams(db: Database): Promise<void> {
  const names = async (sql: string): Promise<string[]> =>
    (await rows<{ name: string }>(db, sql)).map(({ name }) => name)
  const subscriptions = await names(`select subname as name from pg_subscription
    where subname ~ '${STREAM_NAME_PATTERN}' and subdbid = (select oid from pg_database where datname = current_database())`)
  const slots = await names(`select slot_name as name from pg_replication_slots
    where database = current_database() and slot_name ~ '${STREAM_NAME_PATTERN}|^meridian_spare_[0-9]+$'`)
  const awaited = (await value<string>(db, 'show synchronous_standby_names')) ?? ''
  const node = await value<NodeId>(db, 'select node from meridian.agent')
  // Each commit would wait for these streams for ever.
  if ([...slots, ...(node ? [signatureOf(node)] : [])].some((name) => awaited.includes(name))) {
    await db.query('alter system reset synchronous_standby_names')
    await db.query('select pg_reload_conf()')
  }
  for (const name of subscriptions) {
    await stopSubscription(db, name)
    await transaction(db, () => dropSubscription(db, name))
  }
  for (const name of slots) await dropSlot(db, name)
  for (const name of await names(
    `select pubname as name from pg_publication where pubname ~ '^meridian_([0-9a-f]{12}|all|marks|applied)$'`,
  ))
    await db.query(`drop publication ${quoteName(name)}`)
  await db.query(DROP_COPY_ORIGINS)
  await unpinStreamSettings(db)
}

/** Drops the slot if it exists, and ends the process that reads it. */
export async function dropSlot(db: Database, name: string): Promise<void> {
  const slot = 'from pg_replication_slots where slot_name = $1'
  for (let tries = 1; ; tries++) {
    try {
      await db.query(`select pg_drop_replication_slot(slot_name) ${slot}`, [name])
      return
    } catch (error) {
      if (codeOf(error) !== IN_USE || tries === TRIES_MAX) throw error
    }
    await db.query(`select pg_terminate_backend(active_pid), pg_sleep(0.01) ${slot}`, [name])
  }
}

/**
 * Disables a subscription, and waits until its workers have exited.
 * @returns its OID, or undefined if it does not exist
 */
export async function stopSubscription(db: Database, name: string): Promise<number | undefined> {
  const oid = await value<number>(db, `select oid ${OWN_SUBSCRIPTION}`, [name])
  if (oid === undefined) return undefined
  if (await value(db, `select subenabled ${OWN_SUBSCRIPTION}`, [name])) await db.query(alterStream(name, 'disable'))
  // A worker that is just starting has no role yet, and only a superuser may end it.
  const workers = `select count(case when usesysid is null then false else pg_terminate_backend(pid) end)::int
    from pg_stat_get_subscription(null) left join pg_stat_activity using (pid) where subid = $1`
  while ((await value<number>(db, workers, [oid])) !== 0) await delay(2)
  return oid
}

/** Drops a stopped subscription, also inside a transaction. Its slot stays, because the publisher may need it, or be gone. */
export async function dropSubscription(db: Database, name: string): Promise<void> {
  await db.query(`${alterStream(name, 'set (slot_name = none)')}; drop subscription ${quoteName(name)}`)
}
