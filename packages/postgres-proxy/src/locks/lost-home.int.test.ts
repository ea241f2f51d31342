import { switchChecks } from '@meridian/postgres'
import { expect, it } from 'vitest'
import { failure, one, TwoRegions } from '../testing/two-regions.ts'

it('commits nothing under a lock of a home that is taken over, and lets waiting sessions lock at the new home', async () => {
  await using regions = await TwoRegions.start()
  for (const { agent } of [regions.east, regions.west]) await switchChecks(agent, true)
  await using proxy = await regions.startProxy()
  const connect = () => proxy.connect({ database: 'shop/100' })
  const [holder, waiter] = [await connect(), await connect()]
  for (const sql of ['begin', 'select pg_advisory_xact_lock(1)', 'insert into notes values (100)'])
    await holder.query(sql)
  const locked = failure(waiter, 'select pg_advisory_lock(1)')
  await regions.activity('east', 'meridian locks', `wait_event = 'advisory'`)

  await regions.letLeaseEnd()
  const committed = failure(holder, 'commit')
  // Another session's round trips give a wrong commit the time to arrive.
  await (await connect()).query('select')
  regions.announceOwner('west')
  await regions.openFence()
  expect(await committed).toMatch(/^57P01 the home is in another database/)
  expect(await locked).toBe('none')
  expect(await one(regions.west.agent, 'select pg_try_advisory_lock(1)')).toBe(false)
  expect(await one(regions.west.agent, 'select count(*)::int from public.notes')).toBe(0)
})
