import { install, tablesFile, withDatabase } from '@meridian/postgres'
import { ODD_SCHEMA } from '@meridian/postgres/testing'
import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { at } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import { arrived, expectHealed, told } from '../../support/postgres-stalls.ts'

const { schema, rows, ...listed } = ODD_SCHEMA
const FILE = tablesFile.parse({ keyspace: 'shop', ...listed })
const DEFERRED = `alter table c add place "my types".ltree, add unique ("$t %", place) deferrable`

describe('regions with odd names and types', () => {
  const servers = sharedServers(2)

  it('copy, move, cascade, set a bad row aside, and replay lost transactions', async () => {
    await using regions = await startPostgresRegions({
      servers,
      async prepare(databases) {
        for (const [place, database] of databases.entries()) {
          await (await database.session('meridian')).query(`${schema}; ${DEFERRED}; ${place === 0 ? rows : ''}`)
          await withDatabase(database.address(), (db) => install(db, FILE, { keyType: 'bigint', adopt: place === 0 }))
        }
      },
    })
    const { us, eu, until } = regions
    await regions.open()
    await regions.settled()
    await regions.command(`shard split ${at(20)}`)
    await until('the transfer', () => regions.command(`range transfer ${at(20)} --to eu`), MOVE_ABORTED)
    await regions.settled()
    await until('the delete', () =>
      us.sql(`update "P $$ %s" set n = 1; delete from "P $$ %s" where path::text = 'a.b'`),
    )
    await arrived(regions, us, 'meridian.tombstone having count(*) = 0')
    expect(await eu.sql('select path::text from t')).toEqual([{ path: 'b' }, { path: 'b' }])

    await eu.sql('alter table t add constraint small check (n < 5)')
    await until('a bad row', () => us.sql('update t set n = 7 where "$t %" = 1'))
    await told(regions, eu, 'tenant 1 is set aside')
    await eu.sql('alter table t drop constraint small')
    await expectHealed(regions)

    regions.cutStreams('eu', true)
    await until('a lost write', () =>
      eu.sql(`update t set n = 9 where "$t %" = 20; insert into c ("$t %", id, mail) values (20, 'y=>1', 'BO');
        delete from c where "$t %" = 20 and mail is null`),
    )
    regions.cutOff('eu', true)
    await regions.failOver('eu')
    regions.cutOff('eu', false)
    const [lost] = await regions.lost()
    await regions.settled()
    const script = await regions.command(`quarantine list --shard ${lost.shardId} --sql`)
    await us.sql(script)
    expect(await us.sql('select n from t where "$t %" = 20')).toEqual([{ n: 9 }])
    expect(await us.sql('select mail::text from c where "$t %" = 20')).toEqual([{ mail: 'BO' }, { mail: 'BO' }])
    expect(await regions.differences()).toEqual([])
  })
})
