import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest'
import { Databases } from '../../../packages/postgres/src/schema/run/login/databases.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { startMixed } from '../../support/postgres-mixed.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'

// The home is `us`. The proxy and tenant 57 are in `eu`. `tests/long/int/restore-point.test.ts` restores to a point.

const settings = { archive_mode: 'on', archive_command: 'true', track_commit_timestamp: 'on' }
const servers = sharedServers(2, { settings })
let mixed: Awaited<ReturnType<typeof startMixed>>

beforeAll(async () => void (mixed = await startMixed({ servers })), 400_000)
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

/**
 * Runs `action` beside jobs that each write a row, work for `workMs`, and write another row on a second connection before they
 * commit. Each begins again at once, so one of their transactions is always open. Returns their errors.
 */
async function besideJobs(workMs: readonly number[], action: () => Promise<unknown>): Promise<string[]> {
  const errors: string[] = []
  let hasEnded = false
  const write = 'update seats set id = id where tenant = 57 and id = $1'
  const job = async (ms: number, [first, second]: readonly number[]): Promise<void> => {
    await using outer = await mixed.connect()
    await using inner = await mixed.connect()
    for (;;) {
      if (hasEnded) return
      try {
        await outer.query('begin')
        await outer.query(write, [first])
        await delay(ms)
        await inner.query(write, [second])
        await outer.query('commit')
      } catch (error) {
        errors.push(`${error.code} ${error.message}`)
        await outer.query('rollback')
      }
    }
  }
  const seats = await Array.fromAsync(workMs, async () => [(await mixed.signUp()).id, (await mixed.signUp()).id])
  await Promise.all([action().finally(() => (hasEnded = true)), ...workMs.map((ms, at) => job(ms, seats[at]))])
  return errors
}

it.each([[[1_500]], [[300, 700, 1_100]]])(
  'is created beside jobs that need a second connection after %j ms, and fails none',
  async (workMs) => expect(await besideJobs(workMs, () => create(`jobs-${workMs.length}`))).toEqual([]),
)

it('lets such a job finish in the pause of a migration too', async () => {
  const urls = mixed.sites.map(({ database }) => `--database ${database.url()}`).join(' ')
  const psql = `${join(servers[0].programs.bin, 'psql')} -X -c create/**/index/**/on/**/users(id)`
  expect(await besideJobs([500], () => mixed.command(`schema run shop --pause 60s ${urls} -- ${psql}`))).toEqual([])
})

it('lets such a job finish in the freeze of a move too', async () => {
  const move = () => mixed.until('the move', () => mixed.command('tenant move shop/57 --to us'), MOVE_ABORTED)
  expect(await besideJobs([500], move)).toEqual([])
})
