import { expect, it } from 'vitest'
import { startMixed } from '../../support/postgres-mixed.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(3)

it('commits mixed transactions at a new home before it has copied the global rows, and reads none that are outdated', async () => {
  await using shop = await startMixed({ servers })
  const [{ us, eu, until }, ap] = [shop, shop.sites[2]]
  await shop.works()
  shop.cutStreams('eu', true)
  await until('a global write', () => us.sql('insert into counters values (1, 0) on conflict do nothing'))
  await shop.arrived(ap, 'counters', 1)
  shop.cutOff('us', true)
  shop.cutStreams('eu', false)
  // No slot can be created at the new home while this transaction is open, so eu cannot begin its copy.
  const blocker = await ap.connectApp()
  await blocker.query('begin; select pg_current_xact_id()')
  await shop.failOver('us', 'ap')

  await shop.works()
  const right = `select meridian.global_right() -> 'globalRightMs' as ms`
  await until('eu may read no global rows', async () => (await eu.sql(right))[0].ms === 0)
  await until('a commit whose global write comes first', async () => {
    expect((await shop.signUp(undefined, 'select 1')).answer).toBe('committed')
    return true
  })
  await using app = await shop.connect()
  await until('a commit', async () => {
    await app.query('rollback')
    const lock = 'select from seats where tenant = 57 for update'
    for (const sql of ['begin', lock, 'insert into counters values (2, 0)', 'commit']) await app.query(sql)
    return true
  })
  expect(await eu.sql(right)).toEqual([{ ms: 0 }])
  expect(await shop.idsAt(eu, 'counters')).toEqual([])
  // The home still refuses what the outdated copy allows.
  expect((await shop.signUp('insert into counters values (1, 0)')).answer).toMatch(/^23505 /)

  await blocker.end()
  await shop.arrived(eu, 'counters', 2)
  expect(await shop.idsAt(eu, 'counters')).toEqual([1, 2])
  expect(await shop.idsAt(eu, 'users')).toEqual(await shop.idsAt(ap, 'users'))
})
