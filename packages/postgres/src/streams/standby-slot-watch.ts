import { unlessAborted } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { isMeridianError, messageOf } from '@meridian/topology'
import type { DatabaseAddress } from '../db/address.ts'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Watch } from '../pulse/watch.ts'
import type { Session } from './session.ts'
import {
  grantStatisticsSql,
  HIDDEN_REPLAY,
  replayKey,
  STALLED_REPLAY,
  unfinishedReplays,
} from '../setup/check/physical-standbys.ts'
import { ABSENT_STANDBY, ABSENT_STANDBYS, leftoverSlots } from '../setup/check/standby-slots.ts'

const POLL_EVERY_MS = 5_000
const DROP_EVERY_MS = 30_000
/** Slots that PostgreSQL synchronizes follow those of the primary well within this time. */
const HELD_MS_MAX = 300_000
/** By default, a query on a standby holds up the replay for at most 30 s (`max_standby_streaming_delay`). */
const STALLED_MS_MAX = 35_000

/** `held` has the `catalog_xmin` of each physical standby that has an older logical slot than any of the primary. */
const POLL = `select ${ABSENT_STANDBYS} as absent,
  (select json_object_agg(slot_name, catalog_xmin::text) from pg_replication_slots
   where slot_type = 'physical' and active and age(catalog_xmin) >
     (select coalesce(max(age(catalog_xmin)), 0) from pg_replication_slots where slot_type = 'logical')) as held`

interface Polled {
  readonly absent: readonly string[]
  readonly held: Readonly<Record<string, string>> | null
}

interface Options {
  readonly address: DatabaseAddress
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Watches the physical standbys of the agent's database. It reports one that has stopped replaying or that logical replication
 * waits for, and drops the slots that Meridian has left on a former primary. If the URL does not name that server, only its
 * `catalog_xmin` shows them.
 */
export class StandbySlotWatch {
  notes: readonly string[] = []
  readonly #options: Options
  #held = new Map<string, { readonly xmin: string; readonly sinceMs: number }>()
  /** When each standby that is behind was first seen at its present position, by `replayKey`. */
  #replaysSinceMs = new Map<string, number>()
  #dropFailures: readonly string[] = []
  #droppedAtMs = -Infinity

  constructor(options: Options) {
    this.#options = options
  }

  watchOf(session: Pick<Session, 'forSteps'>): Watch {
    return {
      name: 'the physical standbys',
      inputs: ['physicalStandbys'],
      pauseMs: () => POLL_EVERY_MS,
      poll: async (signal) => {
        const polled = session.forSteps.use((db) => this.poll(db))
        this.notes = await unlessAborted(polled, signal).catch((error: unknown) => {
          signal.throwIfAborted()
          return [`the slots of physical standbys cannot be checked: ${messageOf(error)}`]
        })
        // No input shows the slots of the other servers that the URL names.
        return this.notes.length > 0 || this.#options.address.hosts.length > 1 ? 'unfinished' : 'settled'
      },
    }
  }

  /** Drops leftover slots if that is due, and returns the lines for the agent's status. */
  async poll(db: Database): Promise<string[]> {
    const nowMs = this.#options.clock.nowMs()
    if (nowMs >= this.#droppedAtMs + DROP_EVERY_MS) {
      this.#droppedAtMs = nowMs
      this.#dropFailures = await this.#dropLeftovers(db)
    }
    const [polled] = await rows<Polled>(db, POLL)
    this.#held = new Map(
      Object.entries(polled?.held ?? {}).map(([slot, xmin]) => {
        const before = this.#held.get(slot)
        return [slot, before?.xmin === xmin ? before : { xmin, sinceMs: nowMs }]
      }),
    )
    const stuck = [...this.#held].filter(([, { sinceMs }]) => nowMs >= sinceMs + HELD_MS_MAX)
    return [
      ...(await this.#stalledReplays(db, nowMs)),
      ...(polled?.absent ?? []).map((slot) => `the slot ${slot} ${ABSENT_STANDBY}`),
      ...stuck.map(
        ([slot]) =>
          `the standby that uses the slot ${slot} has a logical slot that does not advance, which keeps WAL and holds back catalog_xmin. ` +
          'If it is a former primary, drop its meridian_* slots with pg_drop_replication_slot',
      ),
      ...this.#dropFailures,
    ]
  }

  async #stalledReplays(db: Database, nowMs: number): Promise<string[]> {
    const replays = await unfinishedReplays(db)
    const sinceMs = (key: string): number => this.#replaysSinceMs.get(key) ?? nowMs
    this.#replaysSinceMs = new Map(replays.map(replayKey).map((key) => [key, sinceMs(key)]))
    return replays
      .filter((replay) => nowMs >= sinceMs(replayKey(replay)) + STALLED_MS_MAX)
      .map(({ name, position, role }) =>
        position === null
          ? `the physical standby ${name} ${HIDDEN_REPLAY}. Run as an administrator: ${grantStatisticsSql(role)}`
          : `the physical standby ${name} ${STALLED_REPLAY}`,
      )
  }

  async #dropLeftovers(db: Database): Promise<string[]> {
    const { address, log } = this.#options
    const failures: string[] = []
    for (const { member, slots, error } of await leftoverSlots(db, address, 'drop')) {
      if (slots.length > 0) log.info({ member, slots }, 'dropped the replication slots of a former primary')
      // A server that is down collects no WAL.
      if (error !== undefined && !isMeridianError(error, 'UNAVAILABLE'))
        failures.push(`leftover replication slots on ${member} cannot be checked or dropped: ${messageOf(error)}`)
    }
    return failures
  }
}
