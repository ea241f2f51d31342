import { join } from 'node:path'
import type { CommandContext } from '@meridian/cli'
import { loadProcessConfig } from '@meridian/deploy'
import { parseAddress, quoteText, rows, value, withDatabase } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { counted, MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { waitUntil } from '../wait-until.ts'
import type { StartedFault } from './fault.ts'

const LIMIT = 'max_slot_wal_keep_size'
const STREAMS = `from pg_replication_slots where slot_name like 'meridian\\_%' and database = current_database()`

/** As its superuser. Only for a lab: this reads the lab's files. */
export async function labDatabase({ options }: CommandContext, region: RegionId): Promise<DatabaseAddress> {
  const { agents: [agent] = [] } = await loadProcessConfig(join(options.data, 'regions', region, 'meridian.yaml'))
  if (agent !== undefined) return { ...parseAddress(agent.url), user: 'postgres' }
  throw new MeridianError('CONFIG_INVALID', `${region} has no database; start the lab with: meridian up --postgres`)
}

/** Lowers PostgreSQL's limit, and writes WAL faster than the standbys confirm it, until all slots have lost theirs. */
export async function fillSlots(context: CommandContext, region: RegionId, signal: AbortSignal): Promise<StartedFault> {
  const hit = await withDatabase(await labDatabase(context, region), async (db) => {
    const slots = (await rows<{ name: string }>(db, `select slot_name as name ${STREAMS}`)).map(({ name }) => name)
    const before = await value<string>(
      db,
      `select setting from pg_file_settings where name = $1 and sourcefile like '%postgresql.auto.conf'`,
      [LIMIT],
    )
    try {
      await setLimit(db, '0')
      await waitUntil(
        { clock: context.clock, signal, printer: context.terminal },
        'the slots to overflow',
        async () => {
          for (let segment = 0; segment < 3; segment += 1)
            await db.query(`select pg_logical_emit_message(false, 'drill', ''), pg_switch_wal()`)
          await db.query('checkpoint')
          return !(await value(db, `select true ${STREAMS} and slot_name = any($1) and wal_status <> 'lost'`, [slots]))
        },
      )
    } finally {
      await setLimit(db, before)
    }
    return slots
  })
  return {
    hit,
    note: `It lowers ${LIMIT} for a moment. The agent's own limit, slotBytesMax, is not reached.`,
    ...(hit.length > 0 && { proof: `${counted(hit.length, 'replication slot')} of ${region} lost their WAL` }),
    end: () => Promise.resolve(),
  }
}

async function setLimit(db: Database, setting: string | undefined): Promise<void> {
  await db.query(`alter system set ${LIMIT} to ${setting === undefined ? 'default' : quoteText(setting)}`)
  await db.query('select pg_reload_conf()')
}
