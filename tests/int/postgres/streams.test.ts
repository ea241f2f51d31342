import { install, tablesFile } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { NodeId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { BANK, startBank } from '../../support/postgres-bank.ts'
import { nodeOf, sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'

const count = async (site: Site, from: string): Promise<number> =>
  Number((await site.sql(`select count(*) from ${from}`))[0]?.['count'])

describe('streams', () => {
  const servers = sharedServers(2, { settings: { log_statement: 'ddl' } })

  it('copy an adopted database, never over rows that are not theirs, and a transfer waits for the last table', async () => {
    await using regions = await startPostgresRegions({ servers, adopt: 'us' })
    const { us, eu } = regions
    await using bank = await startBank(regions, [1])
    await bank.wrote(us)
    const asReplica = 'set local session_replication_role = replica;'
    await eu.sql(`${asReplica} insert into accounts values (1, 1, 7)`)
    await regions.open()
    await regions.noted(eu, /the table accounts has rows of this range that no stream has brought/)
    expect(await eu.sql('select balance from accounts')).toEqual([{ balance: 7 }])

    // The copy of the accounts waits for a lock, while marks arrive.
    await eu.sql(`select pg_advisory_lock(1);
      create function hold() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(1); return new; end';
      create trigger hold before insert on accounts for each row execute function hold();
      alter table accounts enable replica trigger hold; ${asReplica} delete from accounts`)
    await regions.until('the mark has arrived', async () => (await count(eu, `meridian.mark where term <> ''`)) === 2)
    await regions.until('the copy shows its progress', () => (eu.positions()[0]?.copiedBytes ?? 0n) > 0n)
    await regions.command('range transfer shop/ --to eu --no-wait')
    await regions.until('the transfer tells it', async () =>
      /copying to eu: \d+ %/.test(await regions.command('ops list --json')),
    )
    await bank.wrote(us, 20)
    expect(eu.positions()).toMatchObject([{ installing: true, role: 'follower' }])
    expect(us.count('freeze-fence')).toBe(0)
    await eu.sql('select pg_advisory_unlock(1)')
    await bank.wrote(eu)
    expect(await bank.missing()).toEqual([])
  })

  it('cannot reach a database that an agent does not know: status says so, and moves are refused', async () => {
    const peers = new Map<NodeId, DatabaseAddress>()
    await using regions = await startPostgresRegions({ servers, agent: (name) => (name === 'us' ? { peers } : {}) })
    const { us, eu, command, until } = regions
    await regions.open([])
    await until('the range takes writes', () => us.sql('insert into accounts values (1, 1, 7)'))
    const cause = 'us-pg does not know the database of eu (eu-pg)'
    const status = await until('status names it', async () => {
      const told = await command('status', [0, 6])
      return told.includes(cause) && told
    })
    expect(status).toMatch(/^Needs attention: .*agents do not know all databases/)
    expect(status).not.toContain('eu-pg does not know')
    for (const line of [
      'range transfer shop/ --to eu',
      'tenant move shop/1 --to eu',
      'replication set shop --standbys eu',
    ])
      expect(await command(line, [1]), line).toContain(cause)
    expect(await command('range transfer shop/ --to eu --dry-run', [6])).toContain(cause)

    await us.stopAgent()
    peers.set(nodeOf('eu'), eu.address)
    await us.startAgent()
    await until('status has no complaint', async () => !(await command('status', [0, 6])).includes('does not know'))
    await until('the transfer', () => command('range transfer shop/ --to eu'), MOVE_ABORTED)
    expect(await eu.sql('select balance from accounts')).toEqual([{ balance: 7 }])
  })

  it('take new tables along, tell of other columns, and pass no TRUNCATE on', async () => {
    await using regions = await startPostgresRegions({ servers })
    const { us, eu } = regions
    await regions.open()
    await using bank = await startBank(regions, [1])
    await regions.settled()

    const more = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: [...BANK.tables, 'notes'] })
    const addNotes = async (site: Site): Promise<void> =>
      install(await site.database.connect(), more, { keyType: 'bigint' })
    for (const site of [us, eu]) await site.sql('create table notes (tenant bigint primary key, extra int)')
    await addNotes(us)
    await us.sql('insert into notes values (1)')
    await regions.noted(eu, /the owner has other tables/)
    await regions.until('the standby does not count', () => eu.positions()[0]?.installing)
    await addNotes(eu)
    await regions.settled()
    expect([await count(eu, 'notes'), eu.count('copy-rows')]).toEqual([1, 1])

    await eu.sql('alter table notes drop extra')
    await regions.noted(eu, /other columns than at the owner/)
    await us.sql('insert into notes values (2, 2)')
    await regions.until('the stream has stopped', () =>
      count(eu, 'pg_stat_subscription_stats where apply_error_count > 0').then(Boolean),
    )
    await eu.sql('alter table notes add extra int')
    await regions.until('the stream goes on', async () => (await count(eu, 'notes')) === 2)

    await us.sql('set local session_replication_role = replica; truncate notes')
    await bank.wrote(us)
    expect(await bank.missing()).toEqual([])
    expect(await count(eu, 'notes')).toBe(2)
  })

  it('go on over rows that differ, and only verify shows them', async () => {
    await using regions = await startPostgresRegions({ servers, adopt: 'us' })
    const { us, eu } = regions
    await us.sql('insert into accounts values (1, 1, 0), (1, 2, 0)')
    await regions.open()
    await regions.settled()
    await eu.sql('set local session_replication_role = replica; delete from accounts where id = 2')
    await regions.until('the update', () => us.sql('update accounts set balance = 5'))
    expect(await regions.differences()).toEqual(['accounts missing'])

    const [write, alter] = [
      'update accounts set balance = 6',
      'alter table accounts add since timestamptz default now()',
    ]
    await expect(us.sql(`${write}; ${alter}`)).rejects.toThrow('pending trigger events')
    await us.sql(`${write}; set constraints all immediate; ${alter}`)
    await regions.until('the update has arrived', async () => (await count(eu, 'accounts where balance = 6')) === 1)
    await eu.sql(alter)
    expect((await regions.differences()).toSorted()).toEqual(['accounts changed since', 'accounts missing'])
  })

  it('hold no more WAL than the limit for a standby that is gone, which then copies again', async () => {
    await using regions = await startPostgresRegions({ servers, agent: () => ({ limits: { slotBytesMax: 20e6 } }) })
    const { us, eu } = regions
    await regions.open()
    await using bank = await startBank(regions, [1])
    await regions.settled()
    await regions.until('the slot of the first copy is gone', () => us.agent.status().streams === 1)
    regions.cutStreams('eu', true)
    const fill = (): Promise<unknown> => us.sql(`select pg_logical_emit_message(true, 'filler', repeat('x', 11000000))`)
    await fill()
    await regions.noted(us, /a replication slot holds \d+ bytes/)
    expect(us.agent.status().streams).toBe(1)
    await fill()
    await regions.until('the slot is dropped', () => us.agent.status().streams === 0)
    await bank.wrote(us)
    regions.cutStreams('eu', false)
    await regions.until('the standby copies again', () => eu.count('copy-rows') === 2)
    expect(await bank.missing()).toEqual([])
  })

  it('show the password in no log and no status, also when the subscription fails', async () => {
    await using regions = await startPostgresRegions({ servers })
    const { eu } = regions
    const admin = await eu.database.connect('postgres')
    await admin.query(`create function public.refuse() returns event_trigger language plpgsql as $$ begin raise 'not now'; end $$;
      create event trigger refuse on ddl_command_start when tag in ('CREATE SUBSCRIPTION') execute function public.refuse()`)
    await regions.open()
    await regions.noted(eu, /not now/)
    const told = [...eu.agent.status().notes, servers[1]?.logs()]
    await admin.query('drop event trigger refuse')
    await regions.settled()
    const { rows } = await admin.query(`select query from pg_stat_activity
      union all select document::text from meridian.copy union all select document::text from meridian.stream`)
    const shown = JSON.stringify([told, rows, regions.log, servers[1]?.logs()])
      // The test's own statement.
      .replaceAll(`login password '${TEST_PASSWORD}'`, '')
    expect(shown).toContain('foreach statement in array statements loop execute statement')
    expect(shown).not.toContain(TEST_PASSWORD)
  })
})
