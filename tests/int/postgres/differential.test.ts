import { readFile } from 'node:fs/promises'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { adviceStory, conditionStory } from '../../support/differential/advice.ts'
import { checkSeed, checkStory, newTally } from '../../support/differential/check.ts'
import { plain } from '../../support/differential/generate.ts'
import { LIMITS } from '../../support/differential/limits.ts'
import { mixedStory } from '../../support/differential/mixed.ts'
import { play } from '../../support/differential/play.ts'
import { restrictedStory } from '../../support/differential/restricted.ts'
import { World } from '../../support/differential/world.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let world: World
beforeAll(async () => void (world = stack.use(await World.start(servers))), 400_000)
afterAll(() => stack.disposeAsync())

it.each(['us', 'eu'] as const)(
  'each hint and recipe leads to the answers of one PostgreSQL, in %s',
  async (region) => {
    const tally = newTally()
    await play(world, adviceStory(region), tally)
    expect(tally.answered).toBeGreaterThan(40)
  },
  400_000,
)

it('random sessions get the answers of one PostgreSQL or a clear error, while tenants move and streams lag', async () => {
  const tally = newTally()
  for (const seed of [1, 2, 3]) await checkSeed(world, seed, { works: 25, moves: 1, lagsMs: [200, 200] }, tally)
  expect(tally.answered).toBeGreaterThan(150)
}, 400_000)

it.each(Object.entries(LIMITS))('the manual lists the refusal "%s"', async (_, { page, words }) => {
  expect(await readFile(new URL(`../../../docs/postgres/${page}`, import.meta.url), 'utf8')).toContain(words)
})

it.each([
  ['us', 1],
  ['eu', 2],
] as const)(
  'mixed transactions and unique values get the answers of one PostgreSQL, in %s',
  async (region, seed) => {
    const tally = newTally()
    await checkStory(world, seed, mixedStory(seed, region, { works: 20, moves: 0, lagsMs: [] }), tally)
    expect(tally.answered).toBeGreaterThan(60)
  },
  400_000,
)

it('a REPEATABLE READ transaction reads a tenant of its region, and then writes a global row', async () => {
  const statements = [
    plain('begin isolation level repeatable read'),
    plain('select slug from sites where tenant = $1 order by 1', 21),
    plain('update users set logins = logins + $2 where id = $1 returning logins', 1, 1),
    plain('commit'),
  ]
  const [tally, work] = [newTally(), { kind: 'work', session: 0, form: 'simple', statements, mayBeRefused: [] }]
  await play(
    world,
    { region: 'eu', logins: [undefined], steps: Array.from({ length: 10 }, () => ({ ...work })) },
    tally,
  )
  expect(tally.answered).toBe(40)
})

it.each(['outage', 'restriction'] as const)(
  'each hint leads to the answers of one PostgreSQL during the %s',
  async (condition) => {
    const tally = newTally()
    await play(world, conditionStory(condition), tally)
    expect(tally.answered).toBeGreaterThan(4)
  },
  400_000,
)

it.each(['us', 'eu'] as const)(
  'requests that read any tenants and write one, and mixed transactions, get the answers of one PostgreSQL during a restriction, in %s',
  async (region) => {
    const tally = newTally()
    const mixed = mixedStory(region === 'us' ? 3 : 4, region, { works: 15, moves: 0, lagsMs: [] })
    await play(world, { ...mixed, steps: [...restrictedStory(1, region, 60).steps, ...mixed.steps] }, tally)
    expect(tally.answered).toBeGreaterThan(150)
  },
  400_000,
)

it('requests whose statements each have one owner get the answers of one PostgreSQL when no database has all tenants', async () => {
  const tally = newTally()
  await play(world, restrictedStory(2, 'us', 60, false), tally)
  expect(tally.answered).toBeGreaterThan(150)
}, 400_000)
