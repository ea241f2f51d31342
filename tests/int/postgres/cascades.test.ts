import { describe, expect, it, onTestFinished } from 'vitest'
import { at } from '../../support/postgres-bank.ts'
import { AWAY, startPeople } from '../../support/postgres-people.ts'
import { connectWriter, sharedServers } from '../../support/postgres-regions.ts'

describe('regions with global rows', () => {
  const servers = sharedServers(2)

  it('cascade or refuse a delete, keep a job to its own rows, and draw new tenants in the last range', async () => {
    await using people = await startPeople(servers)
    const { regions } = people
    const { us, eu } = regions
    const app = (await connectWriter(us)).on('error', () => {})
    onTestFinished(() => app.end())
    await app.query('delete from users where id = 1')
    await people.swept([2, 3, 4, 5])
    await app.query('insert into users values (1)')

    await app.query(`set meridian.rows = 'owned'`)
    expect((await app.query('delete from badges returning tenant')).rows).toEqual(Array(4).fill({ tenant: '5' }))

    await regions.until('a tenant is born', () => eu.sql('insert into orgs default values'))
    expect(Number((await eu.sql('select tenant from orgs'))[0]?.['tenant'])).toBeGreaterThanOrEqual(AWAY)
    expect(await us.sql('insert into orgs default values returning tenant')).toEqual([{ tenant: '1' }])
    expect(await regions.differences()).toEqual([])

    for (const site of regions.sites) await site.sql('alter table bills add foreign key (payer) references users')
    await regions.command(`replication set ${at(AWAY)} --standbys none`)
    await regions.until('the home lacks the tenant', async () => {
      return (await us.sql(`select from members where tenant = ${AWAY}`)).length === 0
    })
    await eu.sql(`insert into bills values (${AWAY}, 2)`)
    await expect(app.query('delete from users where id = 2')).rejects.toMatchObject({
      code: '23503',
      constraint: 'bills_payer_fkey',
    })

    // The agent stops while it checks the delete, which waits in eu for this lock.
    const holder = await eu.database.session('meridian')
    await holder.query('begin; select from users where id = 1 for key share')
    const deleted = app.query('delete from users where id = 1')
    const waiting = `select from pg_stat_activity where wait_event_type = 'Lock' and datname = current_database()`
    await regions.until('the check waits', async () => (await eu.sql(waiting)).length > 0)
    await us.stopAgent('planned')
    await holder.query('rollback')
    await us.startAgent()
    await deleted
  })
})
