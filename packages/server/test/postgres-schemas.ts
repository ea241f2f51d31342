import { randomUUID } from 'node:crypto'
import { withDatabase } from '@meridian/postgres'
import { baselineOf, readSchema, storedVersion } from '@meridian/postgres/migrations'
import { RolloutServiceDefinition } from '@meridian/protocol'
import type { Rollout } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { NO_VERSION } from '@meridian/topology'
import { expect } from 'vitest'
import { planVersion } from '../../postgres/src/migrations/plan-version.ts'
import { migrationOf } from '../../postgres/src/testing/migrations.ts'
import { at, startBank } from './postgres-bank.ts'
import { startPostgresRegions } from './postgres-regions.ts'
import type { RegionsOptions, Site } from './postgres-regions.ts'

const SUBJECT = { kind: 'schema', name: 'shop' }
const AUTHOR = { createdAt: '2026-01-01T00:00:00Z', createdBy: 'test' }
const CALL = { timeoutMs: 30_000 }
/** Each statement of a migration that has committed. */
const DDL_LOG = `create schema audit; create table audit.ddl (query text);
  create function audit.note() returns event_trigger language plpgsql security definer as $$ begin
    if current_setting('meridian.token', true) = 'migration' then insert into audit.ddl values (current_query()); end if;
  end $$;
  create event trigger note on ddl_command_end execute function audit.note();
  grant usage on schema audit to public; grant all on audit.ddl to public`

/** Three regions under writes, with a baseline. `us` owns tenant 1 and `eu` tenant 11, and each region follows both. */
export async function startSchemaRegions(options: RegionsOptions) {
  await using stack = new AsyncDisposableStack()
  const regions = stack.use(await startPostgresRegions(options))
  const { us, eu, sites, until } = regions
  await regions.open()
  const bank = stack.use(await startBank(regions, [1, 11]))
  await regions.settled()
  await regions.command(`shard split ${at(10)}`)
  await regions.settled()
  await until('the transfer', () => regions.command(`range transfer ${at(10)} --to eu`))
  await regions.settled()
  for (const { database } of sites) await withDatabase(database.address('postgres'), (db) => db.query(DDL_LOG))

  const client = clientOf(RolloutServiceDefinition, stack.use(new ChannelPool({})).channel(regions.serverOf('ap')))
  const { schema } = await withDatabase(us.address, readSchema)
  let active = { version: NO_VERSION, schema }
  let wanted = active
  const start = async (plan: Parameters<typeof storedVersion>[2], patience = '60s'): Promise<void> => {
    const { version, texts } = storedVersion('shop', active.version, plan, AUTHOR)
    wanted = { version, schema: plan.schema }
    await client.putTexts({ texts: [...texts], validateOnly: false }, CALL)
    const policy = { soak: '0s', patience, maxFailurePercent: 0, autoRollback: false, regions: ['us', 'eu', 'ap'] }
    const flags = { oneStep: false, checkOnly: false, validateOnly: false, hints: {}, reason: '', requester: 'test' }
    const request = { ...SUBJECT, ...flags, operation: randomUUID(), digest: version.digest, policy }
    await client.startRollout(request, CALL)
  }
  const steer = async (call: 'retryRollout' | 'rollBackRollout' | 'pauseRollout' | 'resumeRollout'): Promise<void> =>
    void (await client[call]({ ...SUBJECT, rollout: '', validateOnly: false, reason: '' }, CALL))
  /** Waits until the rollout stands still, and expects this state. */
  const comesTo = async (state: string): Promise<Rollout> => {
    const rollout = await until(`the rollout is ${state}`, async () => {
      const { rollout: now } = await client.getRollout({ ...SUBJECT, withRegions: false, local: false }, CALL)
      return now !== undefined && now.state !== 'running' && now
    })
    expect(rollout.state, `${rollout.stage}: ${rollout.note}`).toBe(state)
    if (state === 'done') active = wanted
    return rollout
  }
  await start({ version: baselineOf(schema, []), schema })
  await comesTo('done')

  const ran = async (site: Site): Promise<string[]> =>
    (await site.sql<{ query: string }>('select query from audit.ddl')).map(({ query }) => query)
  const owned = stack.move()
  return {
    regions,
    bank,
    steer,
    comesTo,
    /** The statements of migrations that have committed there since the last {@link sound}. */
    ran,
    /** Starts the rollout of a migration. */
    async migrate(sql: string, patience?: string): Promise<void> {
      const plan = planVersion(active.schema, migrationOf(sql), new Map())
      expect(plan.problems.filter(({ severity }) => severity === 'refused')).toEqual([])
      await start(plan, patience)
    },
    async writes(): Promise<void> {
      await bank.wrote(us, 3, [1])
      await bank.wrote(eu, 3, [11])
    },
    /** Every stream runs, `verify` agrees, and each database ran the same statements, each once. */
    async sound(): Promise<void> {
      await regions.settled()
      expect(await regions.differences()).toEqual([])
      for (const site of sites) {
        const statements = await ran(site)
        expect(statements).toEqual([...new Set(statements)])
        await site.sql('delete from audit.ddl')
      }
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}
