import type { PostgresServer } from '@meridian/postgres/testing'
import type { Until } from './command-error.ts'

/** Runs a statement as the superuser. */
export async function runAsAdmin(server: PostgresServer, sql: string): Promise<Record<string, unknown>[]> {
  const admin = await server.database('postgres').connect('postgres')
  return (await admin.query(sql).finally(() => void admin.end())).rows
}

/** Lets a physical standby replay all that its primary has flushed, and nothing after that. Its promotion then loses the rest. */
export async function leaveBehind(primary: PostgresServer, standby: PostgresServer, until: Until): Promise<void> {
  const [{ lsn }] = await runAsAdmin(primary, 'select pg_current_wal_flush_lsn() as lsn')
  const holds = async (condition: string): Promise<boolean> =>
    (await runAsAdmin(standby, `select where ${condition}`)).length > 0
  await until('the physical standby has caught up', () => holds(`pg_last_wal_replay_lsn() >= '${String(lsn)}'`))
  await runAsAdmin(standby, `alter system set primary_conninfo = ''`)
  await runAsAdmin(standby, 'select pg_reload_conf()')
  await until('it receives no more', () => holds('not exists (select from pg_stat_wal_receiver)'))
}
