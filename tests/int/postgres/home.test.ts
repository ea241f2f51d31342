import { withDatabase } from '@meridian/postgres'
import { describe, expect, it } from 'vitest'
import { uninstallObjections } from '../../../packages/postgres/src/setup/install/uninstall.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { at } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import { arrived } from '../../support/postgres-stalls.ts'
import { usersSchema } from '../../support/postgres-users.ts'

describe('global rows', () => {
  const servers = sharedServers(2)

  it('are copied, streamed, fenced and compared, and those that a takeover loses are listed with their SQL', async () => {
    await using regions = await startPostgresRegions({ servers, ...usersSchema(), adopt: 'us' })
    const { us, eu, until } = regions
    await us.sql(`insert into users values (1, 'ann'), (2, 'bo'); insert into tags values (1, null, 'a'), (2, 60, 'b')`)
    await regions.open()
    await regions.settled()
    await regions.command(`shard split ${at(50)}`)
    await until('the transfer', () => regions.command(`range transfer ${at(50)} --to eu`), MOVE_ABORTED)
    await until('a write', () => us.sql(`insert into users values (3, 'cy'); insert into tags values (3, null, 'c')`))
    await arrived(regions, eu, 'tags where id = 3')
    await until('a member', () => eu.sql('insert into members values (60, 3)'))
    await expect(eu.sql(`update users set mail = 'x'`)).rejects.toThrow('NOT_HOME')
    await expect(eu.sql('delete from tags where id = 1')).rejects.toThrow('NOT_HOME')
    expect(await withDatabase(eu.address, uninstallObjections)).toContain(
      'tags has global rows, which this database does not own now',
    )
    await regions.settled()
    expect(await regions.differences()).toEqual([])

    regions.cutStreams('us', true)
    await until('lost writes', () =>
      us.sql(`insert into users values (4, 'di'); update users set mail = 'an' where id = 1; delete from users where id = 2;
        update tags set name = 'z' where id = 1; delete from tags where id = 3`),
    )
    regions.cutOff('us', true)
    await regions.failOver('us')
    regions.cutOff('us', false)
    await regions.settled()
    const lost = await regions.lost()
    expect(lost.map(({ document }) => document.changes?.map(({ table }) => table))).toEqual([
      ['users', 'users', 'users', 'tombstone', 'tags', 'tags'],
    ])
    expect(await regions.differences()).toEqual([])
    const script = await regions.command(`quarantine list --shard ${lost[0]?.shardId} --sql`)
    await expect(us.sql(script)).rejects.toThrow(/NOT_LEADER|NOT_HOME/)
    await us.sql('rollback')
    await until('the script', () => eu.sql(script))
    await arrived(regions, us, `users having string_agg(mail, ' ' order by id) = 'an cy di'`)
    expect(await us.sql('select id, name from tags where tenant is null')).toEqual([{ id: 1, name: 'z' }])

    await us.sql(`set local session_replication_role = replica; delete from users where id = 4;
      update tags set name = 'y' where id = 1`)
    expect(await regions.differences()).toEqual(['tags changed name', 'users missing'])
  })
})
