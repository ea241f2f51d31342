import { randomUUID } from 'node:crypto'
import { withDatabase } from '@meridian/postgres'
import { baselineOf, readSchema, storedVersion } from '@meridian/postgres/migrations'
import { RolloutServiceDefinition } from '@meridian/protocol'
import type { Rollout } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { NO_VERSION } from '@meridian/topology'
import { expect } from 'vitest'
import { planVersion } from '../../packages/postgres/src/schema/apply/plan-version.ts'
import { migrationOf } from '../../packages/postgres/src/testing/migrations.ts'
import { MOVE_ABORTED } from './command-error.ts'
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

/** Steps from the number in `audit.hold` on find a lock taken. Those without a transaction wait for it. */
const HOLD = `create table audit.hold (step int); grant all on audit.hold to public;
  create function audit.hold() returns trigger language plpgsql as $$ begin
    while new.step >= (select min(step) from audit.hold) loop
      if new.done then raise lock_not_available; end if;
      perform pg_sleep(0.05);
    end loop;
    return new;
  end $$;
  create trigger hold before insert on meridian.schema_step for each row execute function audit.hold()`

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
  await until('the transfer', () => regions.command(`range transfer ${at(10)} --to eu`), MOVE_ABORTED)
  await regions.settled()
  for (const { database } of sites)
    await withDatabase(database.address('postgres'), (db) => db.query(`${DDL_LOG}; ${HOLD}`))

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
  const planned = (sql: string): ReturnType<typeof planVersion> => {
    const plan = planVersion(active.schema, migrationOf(sql), new Map())
    expect(plan.problems.filter(({ severity }) => severity === 'refused')).toEqual([])
    return plan
  }
  const owned = stack.move()
  return {
    regions,
    bank,
    steer,
    comesTo,
    /** The statements of migrations that have committed there since the last {@link sound}. */
    ran,
    /** Starts the rollout of a migration. */
    migrate: (sql: string, patience?: string): Promise<void> => start(planned(sql), patience),
    /**
     * Rolls a migration out, and calls `write` at each step that `us` has and `eu` lacks. So the owner of tenant 11 is late,
     * and the standby of tenant 1. With `rows`, the rows of tenant 1 from before the gate also reach `eu` as late as they can.
     */
    async migrateLate(sql: string, late: 'tables' | 'rows', write: (stage: string) => Promise<void>): Promise<void> {
      const plan = planned(sql)
      const { steps } = plan.version
      const held = [...steps.entries()].filter(([, { freeze }]) => !freeze)
      const holdAt = (step: number | undefined): Promise<unknown> =>
        eu.sql(`delete from audit.hold; insert into audit.hold values (${step ?? null})`)
      const has = async (site: Site, rows: string): Promise<boolean> =>
        (await site.sql(`select from ${rows}`)).length > 0
      const brake = await eu.database.session('postgres')
      let begun = 0
      eu.onStep = (step) => void (/^schema (expand|contract)$/.test(step) && (begun += 1))
      await holdAt(held[0]?.[0])
      await start(plan)
      const { number } = wanted.version
      for (const [place, [step, { stage }]] of held.entries()) {
        const done = `meridian.schema_step where version = ${number} and step = ${step} and done`
        await until(`only us has step ${step}`, () => begun > place && has(us, done))
        if (late === 'rows' && stage === 'expand' && steps[step + 1]?.stage !== 'expand') {
          await brake.query('begin; select from accounts where tenant = 1 and id = 1 for no key update')
          await us.sql('update accounts set balance = balance where tenant = 1 and id = 1')
        }
        await write(stage)
        await holdAt(held[place + 1]?.[0])
      }
      eu.onStep = undefined
      const isWaiting = (): boolean =>
        eu.agent.status().notes.some((note) => /waits for (the freeze|process)/.test(note))
      await until('eu goes no further', () => isWaiting() || has(eu, `meridian.schema where completed = ${number}`))
      await brake.end()
    },
    async writes(): Promise<void> {
      await bank.wrote(us, 3, [1])
      await bank.wrote(eu, 3, [11])
    },
    /** Every stream runs, `verify` agrees, and each database ran the same statements, each once. */
    async sound(): Promise<void> {
      await regions.settled()
      expect(await regions.differences(), regions.log.slice(-40).join('\n')).toEqual([])
      expect(
        options.servers.flatMap((server) => server.logs().match(/copies are in doubt, because (?!%).*/g) ?? []),
      ).toEqual([])
      for (const site of sites) {
        const statements = await ran(site)
        expect(statements).toEqual([...new Set(statements)])
        await site.sql('delete from audit.ddl')
      }
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}
