import { setTimeout as delay } from 'node:timers/promises'
import { messageOf } from '@meridian/topology'
import type { DatabaseAddress } from '../../db/address.ts'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { IS_PATRONI } from '../../db/providers.ts'
import { ABSENT_STANDBY, ABSENT_STANDBYS, leftoverSlots } from './standby-slots.ts'
import { needing, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { grantStatisticsSql, HIDDEN_REPLAY, replayKey, STALLED_REPLAY, unfinishedReplays } from './physical-standbys.ts'

// The part of `meridian postgres check` about failover inside a region: the physical standbys of a server, and Patroni.

/** SQL cannot read the configuration of Patroni, so this warning stays after the user has followed it. */
const PATRONI =
  'needs ignore_slots: [{type: logical, plugin: pgoutput}], which this check cannot see. Set it with patronictl edit-config. ' +
  "Otherwise Patroni drops Meridian's replication slots, and a restart then counts as a restore from a backup."

const ANY_STANDBY =
  'has *, so a stream to another region can confirm commits in the place of your standbys. List them by name.'
const DISCONNECTED =
  'has no standby connected. If its standby does not start, compare its settings with those of the primary. If it is gone for good, drop the slot.'

/** A standby reports its position as soon as it has replayed all that it has, and whenever it receives more. */
const REPLAY_WATCH = { polls: 30, everyMs: 100 }

/** Warns of physical standbys that cannot take over, or that logical replication waits for, and of Patroni's dropping of slots. */
export async function standbyFindings(db: Database): Promise<Finding[]> {
  const absent = (await value<string[]>(db, `select ${ABSENT_STANDBYS}`)) ?? []
  const unused = `select array(select slot_name::text from pg_replication_slots
    where slot_type = 'physical' and not active and restart_lsn is not null and slot_name <> all($1) order by 1)`
  const disconnected = (await value<string[]>(db, unused, [absent])) ?? []
  const acceptsAny = (await value<string>(db, 'show synchronous_standby_names'))?.includes('*') === true
  return [
    ...(await replayFindings(db)),
    ...disconnected.map((slot) => warning('standby-replay', `slot ${slot}`, DISCONNECTED)),
    ...(acceptsAny ? [warning('setting', 'synchronous_standby_names', ANY_STANDBY)] : []),
    ...absent.map((slot) => warning('absent-standby', `slot ${slot}`, `${ABSENT_STANDBY}.`)),
    ...((await value(db, `select ${IS_PATRONI}`)) === true ? [warning('patroni', 'Patroni', PATRONI)] : []),
  ]
}

/** Watches the standbys that are behind for a few seconds, and names those that have replayed nothing meanwhile. */
async function replayFindings(db: Database): Promise<Finding[]> {
  let still = await unfinishedReplays(db)
  for (let poll = 0; poll < REPLAY_WATCH.polls && still.some(({ position }) => position !== null); poll++) {
    await delay(REPLAY_WATCH.everyMs)
    const now = new Set((await unfinishedReplays(db)).map(replayKey))
    still = still.filter((replay) => now.has(replayKey(replay)))
  }
  return still.map(({ name, position, role }) =>
    position === null
      ? needing(
          warning('standby-replay', `standby ${name}`, `${HIDDEN_REPLAY}.`, grantStatisticsSql(role)),
          'superuser',
        )
      : warning('standby-replay', `standby ${name}`, `${STALLED_REPLAY}.`),
  )
}

/** Warns of Meridian's slots on the former primaries that the address names. */
export async function leftoverSlotFindings(primary: Database, address: DatabaseAddress): Promise<Finding[]> {
  return (await leftoverSlots(primary, address, 'list')).flatMap(({ member, slots, error }) => {
    if (error !== undefined)
      return warning('leftover-slot', `server ${member}`, `was not checked for leftover slots: ${messageOf(error)}.`)
    return slots.map((slot) => {
      const message =
        `is left on the former primary ${member}, where it keeps WAL and holds back the vacuum of catalogs. ` +
        `An agent whose URL names that server drops it. Otherwise run there: select pg_drop_replication_slot('${slot}')`
      return warning('leftover-slot', `slot ${slot}`, message)
    })
  })
}
