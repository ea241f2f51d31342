import { describe, expect, it } from 'vitest'
import { startNotes } from '../../support/postgres-notes.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

describe('what a proxy asks after a global write', () => {
  const servers = sharedServers(3)

  it('waits for each region that answers, and says when one is too slow, skips the rows, or is cut off', async () => {
    const schema = `create table notes (tenant bigint, id int, body text, primary key (tenant, id));
      create table users (id int primary key)`
    await using regions = await startNotes(servers, { schema, global: ['users'] })
    const [us, eu, ap] = regions.sites
    const [app, blocker] = [await us.connectApp(), await eu.connectApp()]
    // Only regions with sessions of an application are awaited.
    for (const site of [eu, ap]) await site.sql(`set application_name = 'reports'`)
    await regions.until('both are read', async () => (await us.sql('table meridian.unread_copy')).length === 0)
    const write = async (id: number) => {
      await app.query('insert into users values ($1)', [id])
      await app.query('select meridian.ask_readers()')
      const { rows } = await app.query('select meridian.await_readers() as everywhere')
      const found = [eu, ap].map((site) => site.sql('select from users where id = $1', [id]))
      return [rows[0].everywhere, ...(await Promise.all(found)).map(({ length }) => length)]
    }
    for (let id = 1; id <= 50; id++) expect(await write(id)).toEqual([true, 1, 1])

    await blocker.query('begin; lock table users in share mode')
    expect(await write(51)).toEqual([false, 0, 1])
    expect((await app.query(`select meridian.await_readers('ap-pg') as there`)).rows).toEqual([{ there: true }])
    await blocker.query('rollback')
    expect(await write(52)).toEqual([true, 1, 1])

    // The new copy waits for this transaction. Meanwhile the steady stream confirms the rows that it skips.
    const writer = await us.connectApp()
    await writer.query('begin; select pg_current_xact_id()')
    await regions.command(`postgres recopy ${ap.database.url()} --shard ${us.positions()[0]?.shardId} --yes`)
    const named = async () => (await us.sql(`select subscription from meridian.reader where node = 'ap-pg'`))[0]
    await regions.until('ap has given its copy up', async () => (await named())?.subscription === '')
    expect(await write(53)).toEqual([false, 1, 0])
    await writer.end()
    let id = 100
    await regions.until('ap follows again', async () => {
      const [isEverywhere, ...found] = await write(++id)
      if (isEverywhere) expect.soft(found).toEqual([1, 1])
      return isEverywhere
    })
    await regions.settled()

    regions.cutStreams('ap', true)
    expect(await write(54)).toEqual([false, 1, 0])
    // A replay is about to read the copy there.
    expect((await app.query(`select meridian.await_readers('ap-pg') as there`)).rows).toEqual([{ there: false }])
    await Promise.all([app.end(), blocker.end()])
  })
})
