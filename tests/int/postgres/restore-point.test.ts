import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest'
import { OwnershipService } from '../../../packages/global/src/ownership/ownership-service.ts'
import { Destinations } from '../../../packages/postgres-proxy/src/destinations.ts'
import { HeldAdmission } from '../../../packages/postgres-proxy/src/held-admission.ts'
import { Databases } from '../../../packages/postgres/src/schema/run/login/databases.ts'
import { Transaction } from '../../../packages/postgres/src/schema/run/login/transaction.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { startMixed } from '../../support/postgres-mixed.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'

// The home is `us`. The proxy and tenant 57 are in `eu`. `tests/long/int/restore-point.test.ts` restores to a point.

const settings = { archive_mode: 'on', archive_command: 'true', track_commit_timestamp: 'on' }
const servers = sharedServers(2, { settings })
let mixed: Awaited<ReturnType<typeof startMixed>>

/** A busy machine may need more than the usual grace period for the last statements of a job. */
const agent = () => ({ limits: { writerGraceMs: 60_000 } })

beforeAll(async () => void (mixed = await startMixed({ servers, agent })), 400_000)
afterAll(() => mixed[Symbol.asyncDispose]())
afterEach(() => vi.restoreAllMocks())

const point = (line: string, exits = [0], urls = mixed.sites.map(({ database }) => database.url())) =>
  mixed.command(`restore-point ${line} ${urls.map((url) => `--database ${url}`).join(' ')}`, exits)
/** Its limit is longer than the test may take, so that no pause ends by itself. */
const create = (name: string, exits = [0]) => point(`create shop ${name} --pause 10m`, exits)
const untilTrue = (site: Site, condition: string) =>
  mixed.until(condition, async () => (await site.sql(`select where ${condition}`)).length > 0)
const HOLDS = `pg_sequence_last_value('meridian.paused_until') > 0`
const OPEN_WRITER = /eu-pg: the transaction of process \d+ is still open \(role app, application_name ''\)/

async function beginSignUp(app, id: number): Promise<void> {
  const lock = 'select from seats where tenant = 57 and id = 0 for update'
  for (const sql of ['begin', lock, `insert into users values (${id})`, `insert into seats values (57, ${id})`])
    await app.query(sql)
}

/** Runs `action` just before the pause, or once all writes have stopped. */
function after(step: 'awaitReady' | 'awaitBarriers', action: (databases: Databases) => unknown): void {
  const real = Databases.prototype[step]
  vi.spyOn(Databases.prototype, step).mockImplementationOnce(async function (this: Databases, ...given) {
    await Reflect.apply(real, this, given)
    await action(this)
  })
}

it('has both halves of a running mixed transaction, and neither of one that waits in the proxy', async () => {
  await using app = await mixed.connect()
  let waiting: Promise<unknown> = Promise.resolve()
  after('awaitReady', () => beginSignUp(app, 100))
  after('awaitBarriers', () => void (waiting = mixed.signUp()))
  const creating = create('first --json')
  await untilTrue(mixed.us, HOLDS)
  // After five more heartbeats, the home's agent would have frozen its fence.
  const mark = `select n from meridian.mark where term = ''`
  await untilTrue(mixed.us, `(${mark}) > ${(await mixed.us.sql(mark))[0].n} + 5`)
  await app.query('commit')
  const { targets } = JSON.parse(await creating)
  expect(await waiting).toMatchObject({ answer: 'committed' })
  await mixed.expectAtomic()
  for (const site of mixed.sites) {
    const { time } = targets.find(({ database }) => database === `${site.name}-pg`)
    const before = (table: string) =>
      site.sql(`select id from ${table} where pg_xact_commit_timestamp(xmin) <= $1`, [time])
    for (const table of ['users', 'seats']) expect(await before(table)).toEqual([{ id: 100 }])
    // The last change of this record has ended the pause.
    expect(await before('meridian.migration')).toEqual([])
  }
  expect(await create('first', [2])).toContain('Choose another name')
})

it('is pending until its WAL is archived, and unknown without an answer', async () => {
  // Before PostgreSQL 16 the agent is a superuser, so the command has ended the segment itself.
  if (servers[0].programs.major >= 16) expect(await point('show shop first', [6])).toContain('It is pending')
  for (const { database } of mixed.sites) await (await database.connect('postgres')).query('select pg_switch_wal()')
  await mixed.until('the point is archived', async () => /first .* archived/.test(await point('list shop')))
  expect(await point('show shop first')).toMatch(/--type=lsn --target=0\/\w+ --target-timeline=1/)
  const urls = [mixed.us.database.url(), servers[1].database('gone').url()]
  expect(JSON.parse(await point('show shop first --json', [6], urls))).toMatchObject({
    state: 'unknown',
    targets: [{ state: 'unknown' }, { state: 'archived' }],
  })
  expect(await point('create shop half --dry-run', [2], urls.slice(0, 1))).toContain('eu-pg is missing')
})

it.each(['and stays over', 'and begins again'])('is refused if a pause ends early %s', async (how) => {
  const { us } = mixed
  after('awaitBarriers', async () => {
    await us.sql(`update meridian.migration set state = 'undone'; select setval('meridian.paused_until', 0)`)
    await mixed.fenceOpen(us, 0)
    if (how === 'and stays over') return
    await us.sql(`update meridian.migration set state = 'open'`)
    for (const site of mixed.sites) await untilTrue(site, '(select every(barrier is not null) from meridian.mark)')
  })
  expect(await create('early', [1])).toMatch(/no restore point was created: .* has ended early/)
  expect(await point('list shop')).not.toContain('early')
})

it('leaves no pause behind if its connections are cut, as by a kill', async () => {
  after('awaitBarriers', ({ members }) => members.forEach(({ control }) => control.cut(new Error('killed'))))
  await create('killed', [1])
  await mixed.works()
})

it('gives up, and does not end a transaction that stays open', async () => {
  await using app = await mixed.connect()
  await beginSignUp(app, 200)
  expect(await point('create shop open --pause 100ms', [1])).toMatch(OPEN_WRITER)
  await app.query('commit')
  expect(await mixed.expectAtomic()).toContain(200)
})

it('lets other sessions go on while a transaction that began just before the pause stays open, and names it', async () => {
  await using app = await mixed.connect()
  await using other = await mixed.connect()
  after('awaitReady', () => beginSignUp(app, 201))
  let hasEnded = false
  const creating = point('create shop open --pause 8s', [1]).finally(() => (hasEnded = true))
  await untilTrue(mixed.eu, HOLDS)
  for (let reads = 0; reads < 2; reads++) await other.query('select from seats where tenant = 57')
  expect(await mixed.eu.sql(`select where ${HOLDS}`)).toHaveLength(1)
  expect(hasEnded).toBe(false)
  expect(await creating).toMatch(OPEN_WRITER)
  await app.query('commit')
  expect(await mixed.expectAtomic()).toContain(201)
})

it('shows the time of a point that 0.7.0 has stored in a form that PostgreSQL takes', async () => {
  const [{ document }] = await mixed.us.sql(`select document from meridian.restore_point where name = 'first'`)
  const targets = document.targets.map((target) => ({ ...target, time: '2027-01-03T09:30:13Z' }))
  await mixed.us.sql(`insert into meridian.restore_point values ('old', $1)`, [{ ...document, name: 'old', targets }])
  expect(await point('show shop old', [0, 6])).toMatch(/time +2027-01-03T09:30:13\+00:00\n/)
})

/** Returns the ids of two new rows for a job. */
const twoSeats = (): Promise<number[]> =>
  Array.fromAsync([1, 2], () =>
    mixed.until('a new seat', () => mixed.signUp().then(({ id, answer }) => answer === 'committed' && id)),
  )

/**
 * Starts a job, and returns when its transaction has written a row. Once `isHeld`, the job writes another row on a second
 * connection, commits, and runs its next transaction at once. `outcome` is `committed`, or the error.
 */
async function startJob(
  [first, second]: readonly number[],
  isHeld: () => boolean,
): Promise<{ outcome: Promise<string> }> {
  const write = 'update seats set id = id where tenant = 57 and id = $1'
  const written = Promise.withResolvers<void>()
  const run = async (): Promise<string> => {
    await using outer = await mixed.connect()
    await using inner = await mixed.connect()
    for (let transactions = 0; transactions < 2; transactions++) {
      await outer.query('begin')
      await outer.query(write, [first])
      written.resolve()
      if (transactions === 0) await mixed.until('the proxy holds new transactions', isHeld)
      await inner.query(write, [second])
      await outer.query('commit')
    }
    return 'committed'
  }
  const outcome = run().catch((error) => `${error.code} ${error.message}`)
  await Promise.race([written.promise, outcome])
  return { outcome }
}

/** Returns a function that tells for how many rounds a database has waited for its writers since this call. */
function countRounds(): () => number {
  const { mock } = vi.spyOn(HeldAdmission.prototype, 'open')
  return () => Math.max(0, ...mock.contexts.map((database) => mock.contexts.filter((each) => each === database).length))
}

it.each([[[2]], [[1, 2, 3]]])(
  'is created beside jobs that need a second connection after %j rounds, and fails none',
  async (waits) => {
    const [rounds, outcomes] = [countRounds(), [] as Promise<string>[]]
    const seats = await Array.fromAsync(waits, twoSeats)
    after('awaitReady', async () => {
      for (const [at, wait] of waits.entries())
        outcomes.push((await startJob(seats[at], () => rounds() >= wait)).outcome)
    })
    await create(`jobs-${waits.length}`)
    expect(await Promise.all(outcomes)).toEqual(waits.map(() => 'committed'))
  },
)

it('lets such a job finish in the pause of a migration too', async () => {
  const urls = mixed.sites.map(({ database }) => `--database ${database.url()}`).join(' ')
  const psql = `${join(servers[0].programs.bin, 'psql')} -X -c create/**/index/**/on/**/users(id)`
  const [rounds, begin] = [countRounds(), Reflect.get(Transaction.prototype, 'begin')]
  const seats = await twoSeats()
  let job: { outcome: Promise<string> } | undefined
  vi.spyOn(Transaction.prototype, 'begin').mockImplementationOnce(async function (this: Transaction) {
    job = await startJob(seats, () => rounds() > 0)
    await Reflect.apply(begin, this, [])
  })
  await mixed.command(`schema run shop --pause 10m ${urls} -- ${psql}`)
  expect(await job?.outcome).toBe('committed')
})

it('lets such a job finish in the freeze of a move too', async () => {
  const seats = await twoSeats()
  const find = vi.spyOn(Destinations.prototype, 'find')
  const mutate = Reflect.get(OwnershipService.prototype, 'mutate')
  const outcomes: Promise<string>[] = []
  let steps = 0
  // A slow freeze is called off and repeated, which lets a job finish too. So each freeze gets a job of its own.
  vi.spyOn(OwnershipService.prototype, 'mutate').mockImplementation(async function (this: OwnershipService, ...given) {
    const [{ kind }, step] = [given[1], ++steps]
    if (kind === 'freeze-transfer') {
      await Promise.all(outcomes)
      find.mockClear()
      const isHeld = (): boolean => steps > step || find.mock.results.some(({ value }) => value?.frozen === true)
      outcomes.push((await startJob(seats, isHeld)).outcome)
    }
    return await Reflect.apply(mutate, this, given)
  })
  await mixed.until('the move', () => mixed.command('tenant move shop/57 --to us'), MOVE_ABORTED)
  expect(new Set(await Promise.all(outcomes))).toEqual(new Set(['committed']))
})
