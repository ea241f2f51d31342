import { systemClock, silentLogger } from '@meridian/loop'
import { install, rows, tablesFile, value } from '@meridian/postgres'
import { expect, it } from 'vitest'
import { AssumptionWatch } from '../../../packages/postgres/src/assumptions/watch.ts'
import { Connections } from '../../../packages/postgres/src/db/connections.ts'
import { dropGuardsSql, hideColumnsSql, readHidden } from '../../../packages/postgres/src/schema/apply/target/hidden.ts'
import { recordBoot } from '../../../packages/postgres/src/streams/proof/boots.ts'
import { shell } from '../../support/postgres-dumps.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// Dumps of single databases without agents. `backups.test.ts` restores those of running regions.

const servers = sharedServers(1)
const EMPTY_SHOP = 'dropdb --if-exists --force shop; createdb --owner meridian shop'

it('no record refers to another table or column after a restore', async () => {
  const [server] = servers
  const database = await server.createDatabase(
    'numbered',
    `create table orders (gone int, id int primary key, tenant int not null); alter table orders drop gone;
     create table lines (gone int, id int primary key, of int references orders, n int); alter table lines drop gone;
     create table jobs ()`,
  )
  const agent = await database.connect()
  const tables = ['orders', { name: 'lines', via: 'of' }]
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables, local: ['jobs'] })
  await install(agent, file, { keyType: 'bigint', adopt: true })
  await recordBoot(agent)
  const watch = (db) => {
    const session = { forSteps: new Connections(() => db.connect()) }
    return new AssumptionWatch({ session, clock: systemClock, log: silentLogger }).poll(new AbortController().signal)
  }
  const orders = { schema: 'public', name: 'orders', oid: await value(agent, `select 'public.orders'::regclass::oid`) }
  const added = ['a', 'b'].map((name, at) => ({ name, number: 4 + at, type: 'int', fallback: 'null' }))
  await agent.query(`alter table public.orders add a int, add b int; ${hideColumnsSql(orders, added).join(';')};
    insert into meridian.mixed_count values ('1', ${Number(orders.oid)}, 1, 1, 1);
    drop table public.jobs; alter table public.lines rename of to parent`)
  await watch(database)
  await shell(server, `${EMPTY_SHOP}; pg_dump numbered | psql -Xq -v ON_ERROR_STOP=1 shop`)

  const restored = server.database('shop')
  const db = await restored.connect()
  await recordBoot(db)
  await watch(restored)
  expect([await rows(db, 'table meridian.local_table'), await rows(db, 'table meridian.mixed_count')]).toEqual([[], []])
  const hidden = `select array(select attname::text from meridian.hidden join pg_attribute on (attrelid, attnum) = (relation, number) order by 1)`
  expect(await value(db, hidden)).toEqual(['a', 'b'])
  await db.query((await readHidden(db)).flatMap(dropGuardsSql).join(';'))
  await db.query('alter table public.lines rename parent to renamed')
  await db.query('insert into public.orders values (1, 7, 1, 1); insert into public.lines values (1, 1)')
  expect(await value(db, 'select tenant::int from public.lines')).toBe(7)
})
