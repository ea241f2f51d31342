import { afterAll, beforeAll, expect, it } from 'vitest'
import { FINISHING, startMixed } from '../../support/postgres-mixed.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// `tests/long/int/mixed-faults.test.ts` has all other faults.

const TENANT = `o'é%`
const servers = sharedServers(2)
let shop: Awaited<ReturnType<typeof startMixed>>
beforeAll(async () => void (shop = await startMixed({ servers }, TENANT)), 400_000)
afterAll(() => shop?.[Symbol.asyncDispose]())

it('commits at the home if the agent of the origin dies after the decision', async () => {
  const { id } = await shop.signUpUntil('decided', () => shop.eu.stopAgent())
  await shop.arrived(shop.us, 'users', id)
  await shop.eu.startAgent()
  await shop.settled()
  expect(await shop.expectAtomic()).toEqual([id])
})

it('fails no commit if the agent of the origin stops after the home has prepared it', async () => {
  const { answer } = await shop.signUpUntil('prepared', async () => {
    await shop.eu.stopAgent('planned')
    await shop.eu.startAgent()
  })
  expect(await answer).toBe('committed')
  await shop.settled()
})

it('lists exactly the missing halves after a takeover of the origin, also those that were only prepared', async () => {
  const { us, eu, faults, until, command } = shop
  faults.failing = FINISHING
  const sent = await shop.signUpUntil('prepared', () => {})
  // From PostgreSQL 16 on, the home's apply worker waits for the prepared row. That must not hold up the takeover.
  const waiting = `select from pg_stat_subscription where 0 = any(pg_blocking_pids(pid))
    union all select from seats where id = ${sent.id}`
  await until('the transaction has reached the home', async () => (await us.sql(waiting)).length > 0)
  const unsent = await shop.signUpUntil('prepared', () => shop.cutStreams('eu', true))
  await shop.arrived(eu, 'seats', unsent.id)
  shop.cutOff('eu', true)
  await shop.failOver('eu')
  await until('the home rolls back', async () => (await shop.prepared(us)).length === 0)

  // The list is not complete before the origin has learned what the home did.
  const retiring = new Promise((resolve) => eu.at('retire-ownership', resolve))
  shop.cutOff('eu', false)
  await retiring
  await shop.noted(eu, /waits until us-pg has/)
  await command('quarantine list shop', [6])
  faults.failing = undefined

  const seats = await shop.idsAt(us, 'seats')
  const missing = [sent, unsent].flatMap(({ id }) => [
    `insert users ${id}`,
    ...(seats.includes(id) ? [] : [`insert seats ${id}`]),
  ])
  for (const choice of ['shop', '--outage eu', `shop/${TENANT}`])
    expect.soft(await shop.listed(choice), choice).toEqual(missing)
  expect(await shop.listed('shop/other')).toEqual([])
  for (const { answer } of [sent, unsent]) expect(await answer).toMatch(/^08007 /)
  await us.sql(await command('quarantine list --outage eu --sql --owner us'))
  expect(await shop.expectAtomic()).toEqual(expect.arrayContaining([sent.id, unsent.id]))
})
