import { expect, it } from 'vitest'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { CODE, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)

it('a session without a tenant is served what needs a restricted one, whose rows reach no forbidden log', async () => {
  await using stack = new AsyncDisposableStack()
  const { regions, connect } = await startReading(stack, servers)
  await regions.until('the move', () => regions.command('tenant move shop/57 --to eu'), MOVE_ABORTED)
  const app = await connect()
  await regions.settled()
  // It is sent under a copy lease, and would read after the purge.
  const [slow, admin] = [await connect(), await regions.us.database.connect('postgres')]
  await admin.query('select pg_advisory_lock(7)')
  await slow.query('begin')
  const late = failure(slow, 'select pg_advisory_xact_lock(7); select count(*) from members')
  await regions.until('it waits', () => one(admin, `select true from pg_locks where objid = 7 and not granted`))
  await regions.until('the restriction', () => regions.command('tenant restrict shop/57 --to eu'), MOVE_ABORTED)
  await admin.query('select pg_advisory_unlock(7)')
  expect(await late).toMatch(/^40001 /)

  const cleanUp = 'delete from people p where not exists (select from members where person = p.id)'
  expect((await app.query(cleanUp)).rowCount).toBe(0)
  // Now there is a row to delete, and only the complete copy knows that the restricted tenant needs person 2.
  await app.query('insert into people values (3)')
  expect((await app.query(cleanUp)).rowCount).toBe(1)
  expect(await one(app, 'select array_agg(id::int order by id) from people')).toEqual([1, 2])
  expect(await one(app, 'select balance from accounts where code = $1', [CODE[57]])).toBe(1000)
  expect(await one(app, 'select count(*)::int from members where tenant = $1', [57])).toBe(1)
  expect(await one(app, 'select balance from accounts where code = $1', [CODE[1]])).toBe(0)

  const from = await one(admin, 'select pg_current_wal_insert_lsn()')
  await app.query(`insert into accounts (tenant, note) values (57, 'secret')`)
  await app.query('insert into accounts (tenant, note) values ($1, $2)', [57, 'secret'])
  await app.query(`insert into accounts (tenant, note) values (1, 'public')`)
  const isLogged = `select position($2::bytea in pg_read_binary_file('pg_wal/' || file_name, file_offset, 4000000)) > 0 from pg_walfile_name_offset($1)`
  await admin.query('checkpoint')
  expect([await one(admin, isLogged, [from, 'secret']), await one(admin, isLogged, [from, 'public'])]).toEqual([
    false,
    true,
  ])
})
