import { decodeRange, RANGE_PREFIX } from '@meridian/topology'
import { MemoryCluster } from '@meridian/store/memory'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { Connections } from '../../../packages/postgres/src/db/connections.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { CODE, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// Counts that no load can raise. Raise a budget only for work that is worth its time. The tests build on each other.

const BUDGETS = {
  /** What the database gets for a transaction of three statements, which the client sends one by one. */
  proxied: { 'shop/1': 3, shop: 3 },
  /** What it gets for one read. A key needs a look-up, and the read barrier adds nothing to the session's own statements. */
  reads: { 'tenant = 1': 1, [`code = '${CODE[1]}'`]: 2, 'tenant = 57': 1, true: 1 },
  /** Of one agent. It reads another database too. */
  idleMinute: { statements: 1250, commits: 700 },
  /** The statements of the steps for which writes wait, and the global commits that change a range. */
  move: { 'freeze-fence': 18, 'begin-ownership': 12, 'open-fence': 11, commits: 4 },
  takeover: { 'seal-copy': 15, 'begin-ownership': 17, 'open-fence': 11, commits: 1 },
}

const servers = sharedServers(2, { settings: { log_line_prefix: '%a ', autovacuum: 'off' } })
const stack = new AsyncDisposableStack()
let regions, connect
beforeAll(async () => void ({ regions, connect } = await startReading(stack, servers)), 400_000)
afterAll(() => stack.disposeAsync())

function expectWithin(counts, budget) {
  for (const [what, most] of Object.entries(budget)) expect.soft(counts[what] ?? 0, what).toBeLessThanOrEqual(most)
}

/** For each kind of step, the most statements that one has sent. A look that is only repeated counts once. */
async function countsOf(work) {
  const counts = {}
  let begun
  for (const site of regions.sites) site.onStep = (step) => void (begun = step)
  using queries = vi.spyOn(pg.Client.prototype, 'query')
  using commits = vi.spyOn(MemoryCluster.prototype, 'apply')
  const use = Reflect.get(Connections.prototype, 'use')
  using _ = vi.spyOn(Connections.prototype, 'use').mockImplementation(function (run, signal) {
    const step = begun
    begun = undefined
    const counted = async (db) => {
      const { calls, contexts } = queries.mock
      const first = calls.length
      await run(db)
      const texts = calls.flatMap(([sql], at) => (at >= first && contexts[at] === db ? [sql.text ?? sql] : []))
      counts[step] = Math.max(counts[step] ?? 0, texts.filter((text, at) => text !== texts[at - 1]).length)
    }
    return use.call(this, step === undefined ? run : counted, signal)
  })
  await work()
  const changes = commits.mock.calls
    .filter((_call, at) => commits.mock.results[at].value.committed)
    .flatMap(([{ operations }]) => operations.find(({ key, value }) => value && key.startsWith(RANGE_PREFIX)) ?? [])
  // A slow machine calls a freeze off, and begins another.
  const repeated = changes.filter(({ value }) => decodeRange(value).status === 'frozen').slice(1)
  return { ...counts, commits: changes.length - 2 * repeated.length }
}

it('a move', async () => {
  const counts = await countsOf(async () => {
    await regions.until('the move', () => regions.command('tenant move shop/57 --to eu'), MOVE_ABORTED)
    await regions.settled()
  })
  expect(counts['freeze-fence']).toBeGreaterThan(0)
  expectWithin(counts, BUDGETS.move)
})

it('an idle minute', async () => {
  using queries = vi.spyOn(pg.Client.prototype, 'query')
  const nextId = async () =>
    Number((await regions.us.sql('select pg_snapshot_xmax(pg_current_snapshot()) as id'))[0].id)
  const marks = () => queries.mock.calls.filter(([sql]) => sql.name === 'meridian beat and pulse').length
  // After a change, the agents read more often for some seconds.
  await regions.until('fifty marks', () => marks() >= 50)
  // A period may include the end of the move, or checks that run twice a minute. So the quietest of four counts.
  const least = { statements: Infinity, commits: Infinity }
  for (let period = 0; period < 4; period++) {
    queries.mockClear()
    const [begunMs, firstId] = [performance.now(), await nextId()]
    await regions.until('a hundred marks', () => marks() >= 100)
    const [lastId, minutes] = [await nextId(), (performance.now() - begunMs) / 60_000]
    least.statements = Math.min(least.statements, queries.mock.calls.length / regions.sites.length / minutes)
    least.commits = Math.min(least.commits, (lastId - firstId) / minutes)
    if (Object.entries(BUDGETS.idleMinute).every(([what, most]) => least[what] <= most)) break
  }
  expectWithin(least, BUDGETS.idleMinute)
})

/** Runs `statementsOf` three times through the proxy, and returns how many statements the database has got the last time. */
async function loggedFor(database: string, name: string, statementsOf: (mark: string) => string[]): Promise<number> {
  const admin = await regions.us.database.connect('postgres')
  await admin.query(`alter role app set log_statement = 'all'; alter role app reset log_min_messages`)
  await admin.end()
  const app = await connect(database, `-c application_name=${name}`)
  for (const n of [1, 2, 3]) for (const sql of statementsOf(`balance = ${n}`)) await app.query(sql)
  const logged = () =>
    servers[0]
      .logs()
      .split('\n')
      .filter((line) => line.startsWith(`${name} LOG`))
  const placeOf = (n) => logged().findIndex((line) => line.includes(`balance = ${n}`))
  await regions.until('the log', () => placeOf(3) > 0)
  return placeOf(3) - placeOf(2)
}

it.each(Object.entries(BUDGETS.proxied))('a proxied transaction in %s', async (database, most) => {
  const transaction = (mark: string) => ['begin', `update accounts set ${mark} where tenant = 1`, 'commit']
  expect(await loggedFor(database, database, transaction)).toBeLessThanOrEqual(most)
})

let reads = 0
it.each(Object.entries(BUDGETS.reads))('a proxied read where %s', async (condition, most) => {
  const read = (mark: string) => [`select ${mark} from accounts where ${condition}`]
  expect(await loggedFor('shop', `read${++reads}`, read)).toBeLessThanOrEqual(most)
})

it('a takeover', async () => {
  const counts = await countsOf(async () => {
    regions.cutOff('eu', true)
    await regions.failOver('eu')
    await regions.fenceOpen(regions.us, 57)
    await regions.settled(0)
  })
  expect(counts['seal-copy']).toBeGreaterThan(0)
  expectWithin(counts, BUDGETS.takeover)
})
