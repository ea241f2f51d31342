import { setTimeout as delay } from 'node:timers/promises'
import { messageOf } from '@meridian/topology'
import { formatAddress } from '../../db/address.ts'
import type { DatabaseAddress } from '../../db/address.ts'
import { isLockTimeout, passwordOf, transaction, value } from '../../db/connection.ts'
import { executeSecretly } from '../../db/password-logs.ts'
import { quoteText } from '../../db/quoting.ts'
import { conninfoOf } from '../../stored/stream-settings.ts'
import { refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { majorOf } from './server-findings.ts'
import { openTrialSession } from './trial-session.ts'
import type { TrialSession } from './trial-session.ts'

// The part of `meridian postgres check` that tries real logical replication (a "stream") between each pair of databases. A
// URL that works from this machine may fail from another server, because of a firewall, pg_hba.conf or a certificate. The
// trial's publications, replication slots and subscriptions are dropped when each `TrialSession` ends.

export interface StreamTrial {
  /** The address of each database, in the order in which they are checked. */
  readonly addresses: readonly DatabaseAddress[]
  readonly signal: AbortSignal
  /** How long a stream may take to start, beyond `wal_retrieve_retry_interval`. Default 20 s. */
  readonly startMsMax?: number
}

const START_MS_MAX = 20_000
const POLL_MS = 50
const OPEN_TRANSACTIONS_WAIT = '3s'

/** Advice for a failure, chosen by the message of libpq or PostgreSQL, because most of these errors have the same SQLSTATE. */
const ADVICE = [
  [
    /certificate|SSL|private key/,
    'This server itself reads the files of that URL. Give it its own with stream_sslrootcert, or set stream_sslmode.',
  ],
  [
    /password/,
    'A role that is no superuser can only subscribe with a password, and pg_hba.conf there must ask for it.',
  ],
  [/max_wal_senders|slots are in use|replication state/, 'Raise the limits on slots and WAL senders.'],
  [
    /connect|timeout/,
    'This server must reach that URL, without a pooler. If the agents use other URLs, pass --no-streams.',
  ],
] as const

/** Runs a stream without tables from each database to each other one. @returns the findings of each receiver */
export async function streamFindings({
  addresses,
  signal,
  startMsMax = START_MS_MAX,
}: StreamTrial): Promise<Finding[][]> {
  await using stack = new AsyncDisposableStack()
  const sessions: TrialSession[] = []
  for (const address of addresses) sessions.push(stack.use(await openTrialSession(address, signal)))
  const found = sessions.map((): Finding[] => [])
  // In a round, each database sends one stream and receives one.
  for (let round = 1; round < sessions.length; round++) {
    const pairs = sessions.map((to, at) => ({ to, from: sessions.at(at - round) ?? to, round }))
    const publishers = await Promise.allSettled(pairs.map(preparePublisher))
    const receiving = pairs.map(async (pair, at) => {
      const subject = `stream from ${formatAddress(pair.from.address)}`
      const slotCreated = publishers[at]
      try {
        if (slotCreated?.status !== 'fulfilled') throw slotCreated?.reason
        await subscribe(pair)
        const message = 'can log in, but was not started: a write transaction stays open there. Check again later.'
        if (slotCreated.value) await awaitFirstLsn(pair, startMsMax)
        else found[at]?.push(warning('stream', subject, message))
      } catch (error) {
        const [reason = ''] = messageOf(error).split('\n')
        const advice = ADVICE.find(([words]) => words.test(reason))?.[1] ?? "See PostgreSQL's log at both ends."
        found[at]?.push(refused('stream', subject, `does not start: ${reason}. ${advice}`))
      }
      // Disabling the subscription frees its apply worker. After a failure, the subscription may not exist.
      await pair.to.db.query(`alter subscription ${pair.to.name}_${round} disable`).catch(() => {})
    })
    await Promise.all(receiving)
  }
  return found
}

interface Pair {
  readonly from: TrialSession
  readonly to: TrialSession
  readonly round: number
}

/** Makes a publication and a slot. @returns false if the slot would have to wait for a long transaction */
async function preparePublisher({ from: { db, name }, round }: Pair): Promise<boolean> {
  await db.query(`create publication ${name}_${round}`)
  try {
    const create = `select pg_create_logical_replication_slot('${name}_${round}', 'pgoutput')`
    await transaction(db, () => db.query(create), { lock_timeout: OPEN_TRANSACTIONS_WAIT })
    return true
  } catch (error) {
    if (isLockTimeout(error)) return false
    throw error
  }
}

async function subscribe({ from, to: { db, name }, round }: Pair): Promise<void> {
  const [subscription, source] = [`${name}_${round}`, `${from.name}_${round}`]
  // The password comes later, because a warning of this statement would put it into the server's log.
  await db.query(`create subscription ${subscription} connection 'password=none' publication ${source}
    with (connect = false, slot_name = ${source}, streaming = off)`)
  const conninfo = conninfoOf(from.address, await passwordOf(from.address), await majorOf(db))
  await executeSecretly(db, [`alter subscription ${subscription} connection ${quoteText(conninfo)}`])
  await db.query(`alter subscription ${subscription} enable`)
  // The refresh logs in as the apply worker does, and returns any error. The worker reports its errors only to the server's log.
  await db.query(`alter subscription ${subscription} refresh publication`)
}

/** Waits until the subscription has received its first LSN. */
async function awaitFirstLsn({ to: { db, name }, round }: Pair, startMsMax: number): Promise<void> {
  const retryMs = await value<number>(
    db,
    `select setting::int from pg_settings where name = 'wal_retrieve_retry_interval'`,
  )
  const received = 'select received_lsn from pg_stat_subscription where subname = $1'
  const endMs = performance.now() + startMsMax + (retryMs ?? 0)
  while ((await value(db, received, [`${name}_${round}`])) === undefined) {
    if (performance.now() > endMs)
      throw new Error(
        'the login works, but nothing arrives. All of max_logical_replication_workers or max_worker_processes may be in use',
      )
    await delay(POLL_MS)
  }
}
