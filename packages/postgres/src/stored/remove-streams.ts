import type { NodeId } from '@meridian/topology'
import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteName } from '../db/quoting.ts'
import { dropSlot } from '../streams/steps/slots.ts'
import { dropSubscription, stopSubscription } from '../streams/steps/subscriptions.ts'
import { signatureOf } from './names.ts'
import { unpinStreamSettings } from './stream-settings.ts'

const STREAM = '^meridian_[0-9a-f]{12}_[0-9a-f]{12}$'

/**
 * Drops what the agent has made outside the schema `meridian`: subscriptions, slots, publications and settings.
 * Stop the agent first. Slots in other databases stay until their agents drop them.
 */
export async function removeStreams(db: Database): Promise<void> {
  const names = async (sql: string): Promise<string[]> =>
    (await rows<{ name: string }>(db, sql)).map(({ name }) => name)
  const subscriptions = await names(`select subname as name from pg_subscription
    where subname ~ '${STREAM}' and subdbid = (select oid from pg_database where datname = current_database())`)
  const slots = await names(`select slot_name as name from pg_replication_slots
    where database = current_database() and slot_name ~ '${STREAM}|^meridian_spare_[0-9]+$'`)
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
    `select pubname as name from pg_publication where pubname ~ '^meridian_([0-9a-f]{12}|all|marks)$'`,
  ))
    await db.query(`drop publication ${quoteName(name)}`)
  await unpinStreamSettings(db)
}
