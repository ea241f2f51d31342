import { chmod, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { install, quoteText, tablesFile, value } from '@meridian/postgres'
import { ROLE_FUNCTIONS_SQL } from '@meridian/postgres/roles'
import { oddSettings, TEST_PASSWORD } from '@meridian/postgres/testing'
import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { BANK, startBank } from '../../support/postgres-bank.ts'
import { nodeOf, sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

const fileOf = (...tables: string[]) => tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables })

describe('servers as operators set them up', () => {
  const servers = sharedServers(2)

  it('copy, stream and move the same values under odd settings, and with the other right to origins', async () => {
    const insert = (
      id: number,
    ): string => `insert into public.things values (1, ${id}, '{a,NULL}', 'a<b/>', '2030-01-02 03:00+00',
      '-1 day +2 hours', 0.1::float8 + 0.2, 'ab', 1234.5, chr(8364) || chr(92))`
    await using regions = await startPostgresRegions({
      servers,
      schema: `create table things (tenant bigint, id int, list text[], part xml, at timestamptz, span interval, sum float8,
        bytes bytea, price money, note text, primary key (tenant, id))`,
      async prepare(databases) {
        for (const [at, database] of databases.entries()) {
          const admin = await database.connect('postgres')
          if (at === 0) await admin.query(insert(1))
          await admin.query(`grant app to meridian; revoke execute on function pg_replication_origin_progress from meridian;
            grant execute on function pg_show_replication_origin_status to meridian;
            alter role meridian in database ${database.name} set role = app`)
          for (const [name, text] of Object.entries(oddSettings(servers[at]?.programs.major ?? 0)))
            await admin.query(`alter database ${database.name} set ${name} = '${text}'`)
          await install(await database.connect(), fileOf('things'), { keyType: 'bigint', adopt: at === 0 })
        }
      },
    })
    const { us, eu } = regions
    await regions.open()
    await regions.settled()
    // The fence runs under the application's settings.
    const own = Object.entries(oddSettings(0)).filter(([name]) => !/timeout|read_only|xml|array/.test(name))
    const app = await us.connectApp()
    await app.query(own.map(([name, text]) => `set ${name} = '${text}'`).join(';'))
    await app.query(insert(2))
    await app.end()
    await regions.command('range transfer shop/ --to eu')
    await regions.settled()
    await eu.sql(insert(3))
    expect(await regions.differences()).toEqual([])
    for (const site of [us, eu])
      expect(await site.sql(`select count(*) from things group by to_jsonb(things) - 'id'`)).toEqual([{ count: '3' }])
    expect([us.count('copy-rows'), eu.count('copy-rows')]).toEqual([0, 1])

    await us.sql(`alter role meridian in database ${us.database.name} reset all`)
    await regions.until('the agent has stored its settings again', async () => {
      const plain = await us.database.session('meridian')
      return (await value(plain, 'show row_security').finally(() => void plain.end())) === 'off'
    })
  })

  it('pass a rotated password on to a running stream once it is valid', async () => {
    await using regions = await startPostgresRegions({ servers })
    const { us, eu } = regions
    await regions.open()
    await regions.settled()
    const [owner, standby] = [await us.database.connect('postgres'), await eu.database.connect('postgres')]
    const inFiles = async (password: string): Promise<void> => {
      for (const { passwordFile } of servers) {
        await writeFile(`${passwordFile}.new`, password)
        await rename(`${passwordFile}.new`, passwordFile)
      }
    }
    const inRoles = async (password: string): Promise<void> => {
      for (const db of [owner, standby]) await db.query(`alter role meridian password '${password}'`)
    }
    await using _ = { [Symbol.asyncDispose]: () => inRoles(TEST_PASSWORD).then(() => inFiles(TEST_PASSWORD)) }
    const isStored = () => value<boolean>(standby, `select bool_or(subconninfo ~ 'rotated') from pg_subscription`)
    await inFiles('rotated')
    await regions.noted(eu, /the login of streams from us-pg: .*password authentication failed/)
    expect(await isStored()).toBe(false)
    await inRoles('rotated')
    await regions.until('the subscription has the password', isStored)
    for (const site of [us, eu]) {
      await site.sql('create table items (tenant bigint primary key)')
      await install(await site.database.connect(), fileOf(...BANK.tables, 'items'), { keyType: 'bigint' })
    }
    await regions.until('a write', () => us.sql('insert into items values (1)'))
    await regions.until('the new table arrives', async () => (await eu.sql('select from items')).length === 1)
  })

  it('keep the password in a file once a superuser allows it, and still start, extend and drop streams', async () => {
    await using regions = await startPostgresRegions({ servers })
    const { us, eu } = regions
    await regions.open()
    await regions.settled()
    const admins = await Promise.all([us, eu].map(({ database }) => database.connect('postgres')))
    const isStored = async () => {
      const sql = `select count(*) > 0 from pg_subscription where subconninfo ~ 'password='
        and subdbid = (select oid from pg_database where datname = current_database())`
      return (await Promise.all(admins.map((db) => value(db, sql)))).includes(true)
    }
    expect(await isStored()).toBe(true)
    for (const db of admins) await db.query(ROLE_FUNCTIONS_SQL)
    await regions.until('no subscription has the password', async () => !(await isStored()))

    const rotate = async (password: string): Promise<void> => {
      for (const db of admins) await db.query(`alter role meridian password ${quoteText(password)}`)
      for (const { passwordFile } of servers) await writeFile(passwordFile, password)
    }
    await using _ = { [Symbol.asyncDispose]: () => rotate(TEST_PASSWORD) }
    await rotate(`o'd:d \\ "$(é)`)
    for (const site of [us, eu]) {
      await site.sql('create table items (tenant bigint primary key)')
      await install(await site.database.connect(), fileOf(...BANK.tables, 'items'), { keyType: 'bigint' })
    }
    await regions.until('a write', () => us.sql('insert into items values (1)'))
    await regions.until('the new table arrives', async () => (await eu.sql('select from items')).length === 1)
    await regions.until('the move', () => regions.command('range transfer shop/ --to eu'), MOVE_ABORTED)
    await regions.until('a write', () => eu.sql('insert into items values (2)'))
    await regions.until('it arrives', async () => (await us.sql('select from items')).length === 2)
    expect(await isStored()).toBe(false)

    // The functions give the agent no other subscription, and no other command.
    const name = await value(admins[0], 'select subname from pg_subscription where subenabled')
    await expect(us.sql(`select meridian.alter_stream($1, 'owner to postgres')`, [name])).rejects.toThrow('cannot')
    await expect(us.sql(`select meridian.alter_stream('other', 'disable')`)).rejects.toThrow('own no subscription')
    await regions.command('range standbys shop/ --set none')
    await regions.until('the stream is dropped', async () => (await us.sql('select from meridian.stream')).length === 0)
  })

  it('open a range without the synchronous mode if ALTER SYSTEM fails, and say so', async () => {
    // As CloudNativePG does before PostgreSQL 17.
    const file = join(servers[0]?.dataFolder ?? '', 'postgresql.auto.conf')
    await chmod(file, 0o400)
    await using _ = { [Symbol.asyncDispose]: () => chmod(file, 0o600) }
    await using regions = await startPostgresRegions({
      servers,
      agent: (name) => (name === 'us' ? { synchronousStandby: nodeOf('eu') } : {}),
    })
    const { us } = regions
    await (
      await us.database.connect('postgres')
    ).query(`grant execute on function pg_reload_conf to meridian;
      grant alter system on parameter synchronous_standby_names to meridian`)
    await regions.open()
    await regions.until('the mode was tried and given up', () =>
      regions.log.some((line) => /step failed.*set-synchronous/.test(line)),
    )
    await regions.noted(us, /may not set synchronous_standby_names/)
    await regions.noted(us, /commits of 1 shard do not wait/)
    await regions.command('shard split shop/0000000000000000042')
    await using bank = await startBank(regions, [1, 42])
    await bank.wrote(us)
    expect(await bank.missing()).toEqual([])
  })
})
