import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { repairClaims } from '../../claims/repair.ts'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { refreshClaimed } from '../../setup/install/claims.ts'
import { install } from '../../setup/install/install.ts'
import { uninstall } from '../../setup/install/uninstall.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { openShards, renewLeases } from '../fence/fence.ts'
import { claimedIndexNames, CLAIMS_ON } from './settings.ts'

// Tests the trigger of claims and its compiled copies at the home.

/**
 * What claims may add to a statement in a session that has run it before: scans of Meridian's tables and the application's, and
 * runs of the planner. Raise a budget only for work that is worth its time.
 */
const BUDGETS = { insert: { scans: 6, plans: 0 }, otherColumn: { scans: 0, plans: 0 } }

const TABLE = 'create table t (tenant int not null, v int constraint once unique, n int)'
const TRIGGER_FUNCTION = `select tgfoid::regproc::text from pg_trigger where tgname = 'Meridian_claim' and tgrelid = 'public.t'::regclass`

/** The scans that a statement causes in the tables that match a condition on `pg_stat_xact_all_tables`. */
async function scansOf(app: Database, sql: string, tables = `schemaname in ('public', 'meridian')`): Promise<number> {
  const scans = `select sum(seq_scan + coalesce(idx_scan, 0))::int from pg_stat_xact_all_tables where ${tables}`
  await app.query('begin')
  const before = (await value<number>(app, scans)) ?? NaN
  await app.query(sql)
  const after = (await value<number>(app, scans)) ?? NaN
  await app.query('commit')
  return after - before
}

/** Only the general code reads `meridian.listed_table`. */
const isCompiled = async (app: Database, sql: string): Promise<boolean> =>
  (await scansOf(app, sql, `relname = 'listed_table'`)) === 0

/** The number of claims that differ from the rows. It repairs them. */
async function wrongClaims(db: Database): Promise<number> {
  let wrong = 0
  for (const index of await claimedIndexNames(db)) wrong += (await repairClaims(db, db, index)).changes
  return wrong
}

describe.each(findPostgres())('the trigger of claims on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  beforeAll(async () => void (server = await startPostgres({ programs })))
  afterAll(() => server[Symbol.asyncDispose]())

  async function installed(name: string, schema = TABLE, tables = ['t']) {
    const database = await server.createDatabase(name, `create table plans (id int primary key); ${schema}`)
    const db = await database.connect()
    const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables, global: ['plans'] })
    await install(db, file, { keyType: 'bigint', adopt: true, claims: CLAIMS_ON })
    // The key of the hashes is usually the first row of its table. Here it is not.
    await db.query(`begin; insert into meridian.claim values ('', gen_random_uuid()); rollback;
      insert into meridian.claim values ('', gen_random_uuid())`)
    const app = await database.session()
    return { database, db, app, owner: await database.session('meridian') }
  }

  it('stays within its budgets, and replaces the trigger that 0.7.0 has created', async () => {
    const { database, db } = await installed('budgets', TABLE.replace('tenant int', 'tenant bigint'))
    const shard = { id: parseShardId('1.0'), range: EVERY_KEY, token: token(1, 1) }
    await openShards(db, [shard], () => 3_600_000)
    await renewLeases(db, () => 3_600_000, 0)
    const app = await database.session('postgres')
    let plans = 0
    app.on('notice', ({ message }) => void (plans += Number(message === 'PLANNER STATISTICS')))
    await app.query('set log_planner_stats = on; set client_min_messages = log')
    /** PostgreSQL keeps one plan for a statement of a function only after five runs. */
    const costOf = async (sql: string) => {
      for (let run = 0; run < 7; run++) await app.query(sql)
      plans = 0
      await app.query(sql)
      return { plans, scans: await scansOf(app, sql) }
    }
    const insert = 'insert into t values (1, -txid_current())'
    const update = 'update t set n = 1, v = v'
    const fenced = { insert: await costOf(insert), otherColumn: await costOf(update) }
    expect(fenced.insert.plans).toBe(1)
    await db.query(`select from meridian.refresh_claimed();
      create trigger "Meridian_claim" after insert or update or delete on public.t for each row execute function meridian.claim_row()`)
    await wrongClaims(db)
    expect(await isCompiled(app, insert)).toBe(false)
    await refreshClaimed(db)
    expect(await value(db, 'select count(*)::int from meridian.refresh_claimed()')).toBe(0)
    const claimed = { insert: await costOf(insert), otherColumn: await costOf(update) }
    for (const write of ['insert', 'otherColumn'] as const)
      for (const count of ['scans', 'plans'] as const)
        expect
          .soft(claimed[write][count] - fenced[write][count], `${count} of ${write}`)
          .toBeLessThanOrEqual(BUDGETS[write][count])
    await app.query('reset all')
    expect(await scansOf(app, 'insert into t select 1, generate_series(10, 1000)', `relname = 't'`)).toBe(0)
    expect(await wrongClaims(db)).toBe(0)
  })

  it('commits overlapping SERIALIZABLE writers of different values', async () => {
    const { database, db, app } = await installed('serial')
    await refreshClaimed(db)
    await app.query('insert into t values (9, 9)')
    const writers = [await database.session(), await database.session(), await database.session()]
    const places: unknown[] = []
    const overlap = async (sql: (n: number) => string): Promise<void> => {
      for (const writer of writers) await writer.query('begin isolation level serializable')
      for (const [n, writer] of writers.entries()) places[n] = await value(writer, `${sql(n)} returning ctid`)
      for (const writer of writers.toReversed()) await writer.query('commit')
      expect(await wrongClaims(db)).toBe(0)
    }
    for (const writer of writers) await writer.query('set enable_seqscan = off')
    await overlap((n) => `insert into t values (${n}, ${n})`)
    // The application finds its rows by their ctid, and so locks no page itself.
    await overlap((n) => `update t set v = v + 100 where ctid = '${String(places[n])}'`)
    await overlap((n) => `delete from t where ctid = '${String(places[n])}'`)
    expect(await value(db, 'select count(*)::int from meridian.unclaimed_write')).toBe(0)
  })

  it('follows values whose changes are reported out of order, also beyond the length of its list', async () => {
    // The name of the application's trigger sorts first, so the triggers of its statements fire before that of the outer one.
    const { db, app } = await installed(
      'nested',
      `${TABLE}; create function nest() returns trigger language plpgsql as $$ begin
         if new.n = 1 then update t set v = -v, n = 0 where v = new.v; end if;
         if new.n = 2 then insert into t values (old.tenant + 1, old.v, 0); end if;
         return null; end $$;
       create trigger "A" after insert or update on t for each row execute function nest();
       create function refill(v int) returns int language sql as 'insert into t values (5, v, 0) returning 1'`,
    )
    await refreshClaimed(db)
    for (const sql of [
      'insert into t values (1, 1, 1)',
      'update t set v = 2, n = 2',
      'with gone as (delete from t returning v) select refill(v) from gone',
      'insert into t select 1, generate_series(10, 609), 0',
      'with gone as (delete from t returning v) select refill(v) from gone',
      'update t set tenant = 6 where v = 2',
    ]) {
      await app.query(sql)
      expect(await wrongClaims(db), sql).toBe(0)
    }
  })

  it('compiles odd names, predicates and partitions with other column numbers', async () => {
    const odd = `"$$ %s ' \\"`
    const { db, app } = await installed(
      'odd',
      `create table t (tenant int not null, ${odd} text, root int, "by" json, n int) partition by list (root);
       create table part (n int, "by" json, root int, ${odd} text, tenant int not null);
       alter table t attach partition part default;
       create unique index "it's %s" on t (${odd}, root) where "by" ->> 'a\\' is null;
       create table whole (tenant int not null, a int, b int);
       create function sum_of(w whole) returns int language sql immutable return w.a + w.b;
       create unique index on whole (sum_of(whole))`,
      ['t', 'whole'],
    )
    await refreshClaimed(db)
    await app.query('set standard_conforming_strings = off; set quote_all_identifiers = on')
    for (const sql of [
      `insert into t values (1, 'a', 1), (2, 'b', 1)`,
      `update part set ${odd} = 'c' where tenant = 1`,
      `update t set "by" = json_build_object('a' || chr(92), 1) where tenant = 2`,
    ]) {
      expect(await isCompiled(app, sql), sql).toBe(true)
      expect(await wrongClaims(db), sql).toBe(0)
    }
    expect(await scansOf(app, 'update t set n = 1', `relname = 'claimed_index'`)).toBe(0)
    await app.query('insert into whole values (1, 1, 1); update whole set b = 2')
    expect(await wrongClaims(db)).toBe(0)
  })

  it('blocks no DDL, and serves a session that has run the old SQL, before and after the agent has noticed', async () => {
    const { db, app, owner } = await installed('changing')
    await refreshClaimed(db)
    const writes = (table: string, column: string, first: string, second: string): string =>
      `delete from ${table}; insert into ${table} (tenant, ${column}) values (1, ${first});
       update ${table} set ${column} = ${second}; update ${table} set tenant = tenant`
    await app.query(writes('t', 'v', '1', '2'))
    for (const [ddl, sql] of [
      ['alter table t alter v type bigint', writes('t', 'v', '5000000000', '5000000001')],
      ['alter table t alter v type text', writes('t', 'v', `'a'`, `'b'`)],
      ['alter table t rename v to w', writes('t', 'w', `'c'`, `'d'`)],
      ['alter table t rename w to x; alter table t rename n to w', writes('t', 'x', `'e'`, `'f'`)],
      ['create unique index twice on t (w)', writes('t', 'w', '1', '2')],
      ['alter table t rename to u', writes('u', 'w', '3', '4')],
      ['alter table u drop x', writes('u', 'w', '5', '6')],
      ['alter table u drop w; alter table u add w date unique', writes('u', 'w', `'2020-01-01'`, `'2020-01-02'`)],
    ] as const) {
      await owner.query(ddl)
      await app.query(sql)
      await refreshClaimed(db)
      await wrongClaims(db)
      expect(await isCompiled(app, sql), ddl).toBe(true)
      expect(await wrongClaims(db), ddl).toBe(0)
    }
    await uninstall(db)
    expect(await value(db, `select to_regnamespace('meridian')`)).toBeUndefined()
  })

  it('runs no function that has taken the name of one in an index, and nothing on another table', async () => {
    const { database, db, app, owner } = await installed(
      'names',
      `create function fold(text) returns text language sql immutable return lower($1);
       create table t (tenant int not null, v text); create unique index on t (fold(v)); grant create on schema public to app`,
    )
    await refreshClaimed(db)
    expect(await isCompiled(app, `insert into t values (1, 'A')`)).toBe(true)
    await owner.query('alter function fold rename to folded')
    await app.query(`create function fold(text) returns text language plpgsql immutable as $$ begin raise 'run as %', current_user; end $$;
      insert into t values (1, 'B')`)
    await refreshClaimed(db)
    expect(await wrongClaims(db)).toBe(1)

    const stranger = await database.session()
    await stranger.query(`create table own (like t);
      create trigger copied after insert or update on own for each row execute function ${await value<string>(db, TRIGGER_FUNCTION)}();
      insert into own values (1, 'C'); update own set v = 'D'`)
    await refreshClaimed(db)
    expect(await isCompiled(app, `insert into t values (1, 'E')`)).toBe(true)
    expect(await wrongClaims(db)).toBe(0)
  })
})
