import type { Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Connections } from '../db/connections.ts'
import type { Outcome, Watch } from '../pulse/watch.ts'
import { HAS_ENDED, IS_PROXY_ABSENT, PROXY_SESSIONS } from '../stored/fence/proxy-sessions.ts'

// Ends the sessions of a proxy that has fallen silent, so that their locks do not block the clients of healthy proxies.
// `stored/fence/proxy-sessions.ts` explains how they are found. Only this database's own view of the proxy counts, so a
// region that has merely lost the global tier, or has returned, keeps its sessions.

const POLL_EVERY_MS = 250
/** A proxy whose monitoring connection has broken gets this many polls, at least 3 s, to open a new one. */
const ABSENT_POLLS_MAX = 12

const ABSENT_PROXIES = `with ended as (delete from meridian.proxy_session where ${HAS_ENDED})
  select distinct proxy from meridian.proxy_session where ${IS_PROXY_ABSENT}`

/**
 * The sessions of these proxies that hold or await a lock, as each open transaction does. Idle sessions may outlast the outage.
 *
 * A connection for advisory locks is included only while it waits. Otherwise its proxy could return, and commit under a lock
 * whose loss it has not heard of. Such a connection has a timeout of its own, which the proxy can rely on.
 */
const HOLDERS = `select pid, coalesce(rolsuper, false) and not current_setting('is_superuser')::boolean as "isSuperuser"
  from meridian.proxy_session join pg_stat_activity using (pid) left join pg_roles on pg_roles.oid = usesysid
  where proxy = any($1) and usename = login and ${IS_PROXY_ABSENT} and pid in (
    select l.pid from pg_locks l where not granted or application_name <> '${PROXY_SESSIONS.lockConnection}')`

export class AbandonedSessions {
  /** Names the sessions that the agent cannot end. */
  notes: readonly string[] = []
  readonly watch: Watch
  readonly #log: Logger
  /** In how many polls in a row each proxy was absent, by its id. */
  #absentPolls = new Map<number, number>()

  constructor(connections: Pick<Connections, 'use'>, log: Logger) {
    this.#log = log
    this.watch = {
      name: 'the sessions of proxies',
      inputs: ['proxySessions'],
      pauseMs: () => POLL_EVERY_MS,
      poll: (signal) =>
        connections
          .use((db) => this.#poll(db))
          .catch((error: unknown) => {
            signal.throwIfAborted()
            this.notes = [`the agent cannot end the sessions of silent proxies: ${messageOf(error)}`]
            return 'unfinished'
          }),
    }
  }

  async #poll(db: Database): Promise<Outcome> {
    const absent = await rows<{ proxy: number }>(db, ABSENT_PROXIES)
    this.#absentPolls = new Map(absent.map(({ proxy }) => [proxy, (this.#absentPolls.get(proxy) ?? 0) + 1]))
    const silent = [...this.#absentPolls].filter(([, polls]) => polls > ABSENT_POLLS_MAX).map(([id]) => id)
    const holders = silent.length === 0 ? [] : await rows<{ pid: number; isSuperuser: boolean }>(db, HOLDERS, [silent])
    const pids = holders.filter(({ isSuperuser }) => !isSuperuser).map(({ pid }) => pid)
    if (pids.length > 0) {
      await db.query('select pg_terminate_backend(pid) from unnest($1::integer[]) pid', [pids])
      this.#log.warn({ pids }, 'ended the sessions of a silent proxy, which held locks')
    }
    this.notes = holders
      .filter(({ isSuperuser }) => isSuperuser)
      .slice(0, 1)
      .map(
        ({ pid }) =>
          `a superuser's session holds locks, and its proxy is silent. Only a superuser can end it: \`select pg_terminate_backend(${pid})\``,
      )
    return absent.length === 0 ? 'settled' : 'unfinished'
  }
}
