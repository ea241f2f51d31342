import { startPostgres } from '@meridian/postgres/testing'
import { expect, it } from 'vitest'
import { leaveBehind, runAsAdmin } from '../../support/physical-standby.ts'
import { FINISHING, startMixed, STEPS } from '../../support/postgres-mixed.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const others = sharedServers(2)

it('after a lossy promotion at the home, the global rows of each mixed transaction are present, or listed once', async () => {
  await using stack = new AsyncDisposableStack()
  const first = stack.use(await startPostgres())
  const second = stack.use(await startPostgres({ standbyOf: first }))
  const options = { servers: [first, ...others], members: { us: [second] } }
  await using shop = await startMixed(options)
  const { us, eu, sites, faults, until } = shop
  await shop.works()

  // The promoted server has the PREPARE of this transaction, but not its commit.
  const prepared = await shop.signUpUntil('decided', () => leaveBehind(first, second, until))
  expect(await prepared.answer).toBe('committed')
  // It has nothing of the next two. The agent of eu never learns that the second has committed, so it lists that one too.
  const acknowledged = await shop.signUp()
  expect(acknowledged.answer).toBe('committed')
  faults.failing = STEPS.finished
  const unconfirmed = shop.signUp()
  for (const site of sites) await shop.arrived(site, 'users', acknowledged.id + 1)

  await first.kill()
  // While the first transaction stays prepared, it may yet commit, and no standby lists it.
  faults.failing = FINISHING
  await runAsAdmin(second, 'select pg_promote()')
  await until('a standby waits', () => shop.log.some((line) => line.includes('has ended a prepared transaction')))
  faults.failing = undefined
  await unconfirmed
  await until(
    'eu has listed its half',
    async () => (await eu.sql(`select from meridian.lost where document ~ 'ofTenant'`)).length > 0,
  )
  for (const site of sites)
    await until(`${site.name} follows`, async () => !(await shop.idsAt(site, 'users')).includes(acknowledged.id))
  await shop.settled()

  expect(await shop.idsAt(us, 'users')).toContain(prepared.id)
  const { transactions } = await until('the list is complete', async () => {
    const list = JSON.parse(await shop.command('quarantine list shop --json', [0, 6]))
    return list.complete && list
  })
  const ids = transactions.flatMap(({ document }) => document.changes ?? []).map((change) => Number(change.new.id))
  expect(ids.toSorted()).toEqual([acknowledged.id, acknowledged.id + 1])
})
