import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { AMPLE_PAUSE } from '../../support/postgres-login.ts'
import { FINISHING, startMixed, STEPS } from '../../support/postgres-mixed.ts'
import type { Step } from '../../support/postgres-mixed.ts'
import { nodeOf, sharedServers } from '../../support/postgres-regions.ts'
import { run } from '../../support/run-command.ts'

// Faults during the commits of mixed transactions. The home is `us`, and the origin, which owns tenant 57, is `eu`.

type Shop = Awaited<ReturnType<typeof startMixed>>
const ROLES = { home: 0, origin: 1 }

const move = (shop: Shop, what: string): Promise<string> => shop.until(what, () => shop.command(what), MOVE_ABORTED)

/** The statement that `status` prints for a prepared transaction which stays. */
async function adviceOf(shop: Shop): Promise<string> {
  const [{ gid }] = await shop.prepared(shop.us)
  const advice = `ROLLBACK PREPARED '${gid}'`
  const status = async (): Promise<string> => (await shop.command('status', [0, 6])).replaceAll(/\s+/g, ' ')
  await shop.until('status has advice', async () => (await status()).includes(`run at us-pg: ${advice}`))
  return advice
}

describe('without a takeover', () => {
  const servers = sharedServers(2)
  let shop: Shop
  beforeAll(async () => void (shop = await startMixed({ servers })), 400_000)
  afterAll(() => shop?.[Symbol.asyncDispose]())
  afterEach(async () => {
    shop.faults.failing = undefined
    shop.cutStreams('eu', false)
    await shop.settled()
    await shop.works()
    await shop.expectAtomic()
    expect(await shop.lost()).toEqual([])
  }, 400_000)

  describe.each(Object.keys(STEPS) as Step[])('a commit that is %s', (step) => {
    it('survives the end of the proxy', async () => {
      await (
        await shop.signUpUntil(step, shop.restartProxy)
      ).answer
    })

    it.each(Object.entries(ROLES))('survives the end of the agent of the %s', async (_, at) => {
      const { answer } = await shop.signUpUntil(step, () => shop.sites[at].stopAgent())
      await shop.sites[at].startAgent()
      await answer
    })

    it.each(Object.entries(ROLES))('survives the kill of the database of the %s', async (_, at) => {
      const { answer } = await shop.signUpUntil(step, () => servers[at].kill())
      await servers[at].start()
      await answer
    })
  })

  it.each([
    ['tenant move shop/57', 'us', 'eu', /set outcome/],
    ['home move shop', 'eu', 'us', FINISHING],
  ])('%s waits for an unfinished commit', async (command, to, from, failing) => {
    shop.faults.failing = failing
    const { id, answer } = await shop.signUpUntil('decided', () => {})
    const freezes = shop[from].count('freeze-fence')
    let hasRetried = false
    shop[from].at('freeze-fence', () => shop[from].at('freeze-fence', () => (hasRetried = true)))
    const moved = move(shop, `${command} --to ${to}`)
    // The move of the home may not even try, because it sees an old writer.
    await (from === 'us' ? adviceOf(shop) : shop.until('a second attempt to freeze', () => hasRetried))
    expect(shop[from].count('freeze-fence')).toBe(freezes)
    shop.faults.failing = undefined
    await Promise.all([moved, answer])
    expect(await shop.expectAtomic()).toContain(id)
    await move(shop, `${command} --to ${from}`)
  })

  it('moves and a migration under load lose no half, and no increment', async () => {
    await shop.us.sql('insert into counters values (1, 0)')
    await shop.arrived(shop.eu, 'counters', 1)
    const before = (await shop.expectAtomic()).length
    let isRunning = true
    const write = async (): Promise<void> => {
      for (;;) {
        await shop.signUp('insert into seats values (57, $id); update counters set n = n + 1 where id = 1')
        if (!isRunning) return
      }
    }
    const commits = (): number => [...shop.answers.values()].filter((answer) => answer === 'committed').length
    const progress = (wanted = commits() + 3) => shop.until('more commits', () => commits() >= wanted)
    const writers = [write(), write()]
    try {
      for (const what of [
        'home move shop --to eu',
        'tenant move shop/57 --to us',
        'home move shop --to us',
        'tenant move shop/57 --to eu',
      ]) {
        await move(shop, what)
        await progress()
      }
      await shop.settled()
      await using folder = await tempDir('mixed-')
      const file = join(folder.path, 'migration.sql')
      await writeFile(
        file,
        `begin; alter table users add name text not null default 'new'; alter table counters add m int; commit`,
      )
      const databases = shop.sites.map(({ database }) => `--database ${database.url()}`).join(' ')
      const psql = `${join(servers[0].programs.bin, 'psql')} -X -v ON_ERROR_STOP=1 -f ${file}`
      const { exit, stdout, stderr } = await run(
        shop.serverOf('ap'),
        `schema run shop ${AMPLE_PAUSE} ${databases} -- ${psql}`,
      )
      expect(exit, stdout + stderr).toBe(0)
      await progress()
    } finally {
      isRunning = false
      await Promise.all(writers)
    }
    const after = (await shop.expectAtomic()).length
    expect(await shop.us.sql('select n from counters where id = 1')).toEqual([{ n: after - before }])
    expect(await shop.differences()).toEqual([])
  })

  it('a tentative write that holds up the stream of the home is rolled back', async () => {
    await using app = await shop.connect()
    await app.query('begin; update seats set id = id where tenant = 57')
    await app.query('insert into counters values (2, 0)')
    await shop.us.sql('insert into counters values (2, 1)')
    await shop.arrived(shop.eu, 'counters', 2)
    await expect(app.query('commit')).rejects.toThrow()
    expect(await shop.differences()).toEqual([])
  })

  it('a transaction that has only locked rows of its tenant outlasts a partition', async () => {
    const { id, answer } = await shop.signUpUntil(
      'prepared',
      () => shop.cutStreams('eu', true),
      'insert into jobs values ($id)',
    )
    expect(await adviceOf(shop)).toMatch(/\/57'$/)
    shop.cutStreams('eu', false)
    await answer
    await shop.arrived(shop.eu, 'jobs', id)
    await shop.until('the user is there', () => shop.eu.sql(`insert into seats values (57, ${id})`))
  })

  it('the home takes writes after a restart, although a prepared transaction stays', async () => {
    const { us } = shop
    const { answer } = await shop.signUpUntil('prepared', () => shop.cutStreams('eu', true))
    for (const restart of [
      () => us.stopAgent().then(() => us.startAgent()),
      () => servers[0].kill().then(() => servers[0].start()),
    ]) {
      await restart()
      await shop.until('the home serves', () => us.positions().filter(({ role }) => role === 'serving').length >= 2)
      await shop.until('a write', () => us.sql('insert into counters values (3, 0); delete from counters where id = 3'))
    }
    expect(await shop.prepared(us)).toHaveLength(1)
    shop.cutStreams('eu', false)
    await answer
  })

  it('the advice of status ends a prepared transaction, whose rows are then listed', async () => {
    const { id, answer } = await shop.signUpUntil('prepared', () => shop.cutStreams('eu', true))
    await shop.us.sql(await adviceOf(shop))
    await shop.until('status has no advice', async () => !/PREPARED/.test(await shop.command('status', [0, 6])))
    shop.cutStreams('eu', false)
    expect(await answer).toMatch(/^08007 /)
    await shop.until('the entry', async () => (await shop.lost()).length > 0)
    expect(await shop.listed('shop/57')).toEqual([`insert users ${id}`])
    await shop.us.sql(await shop.command('quarantine list shop --sql'))
    await shop.command('quarantine drop shop --yes')
  })

  it.each(Object.entries(ROLES))('the %s refuses with max_prepared_transactions = 0', async (_, at) => {
    const restartWith = async (value: string): Promise<void> => {
      const admin = await servers[at].database('postgres').connect('postgres')
      await admin.query(`alter system set max_prepared_transactions = ${value}`)
      await servers[at].stop()
      await servers[at].start()
    }
    await restartWith('0')
    await expectRefusal(shop, /max_prepared_transactions/)
    await restartWith('default')
  })
})

async function expectRefusal(shop: Shop, hint: RegExp): Promise<void> {
  const writesFirst = 'update seats set id = id where tenant = 57'
  const answer = await shop.until(
    'a final answer',
    async () => /^(?:0A000|committed).*/.exec((await shop.signUp(undefined, writesFirst)).answer)?.[0],
  )
  expect(answer).toMatch(hint)
}

describe.each(['us', 'eu'] as const)('with synchronous mode in %s', (name) => {
  const servers = sharedServers(2)

  it('refuses', async () => {
    const other = name === 'us' ? 'eu' : 'us'
    await using shop = await startMixed({ servers })
    await shop.works()
    const before = await shop.expectAtomic()
    const admin = await shop[name].database.connect('postgres')
    await admin.query(`grant alter system on parameter synchronous_standby_names to meridian;
      grant execute on function pg_reload_conf to meridian`)
    await shop[name].stopAgent()
    Object.assign(shop[name].config, { synchronousStandby: nodeOf(other) })
    await shop[name].startAgent()
    await shop.until('commits wait', () => shop[other].positions().some(({ synchronous }) => synchronous))
    await expectRefusal(shop, /synchronous mode/)
    expect(await shop.expectAtomic()).toEqual(before)
  })
})

describe('a takeover', () => {
  const servers = sharedServers(3)

  it('of the home leaves a commit unacknowledged, whose origin repeats its global rows at the new home', async () => {
    await using shop = await startMixed({ servers: servers.slice(0, 2) })
    const { us, eu } = shop
    await shop.works()
    const { id, answer } = await shop.signUpUntil('prepared', () => shop.cutOff('us', true))
    await shop.failOver('us')
    await shop.fenceOpen(eu, 0)
    await shop.until('the tenant is free', async () => (await eu.sql('table meridian.mixed_hold')).length === 0)
    expect(await shop.idsAt(eu, 'users')).toContain(id)
    await shop.works()
    await shop.until(
      'the lease ends',
      async () => (await us.sql(`select where meridian.open_token('0') is null`)).length > 0,
    )
    await shop.command('quarantine list shop --timeout 3s', [6])
    shop.cutOff('us', false)
    expect(await answer).toMatch(/^08007 /)
    await shop.until('nothing is listed', async () => (await shop.listed('shop')).length === 0)
    expect(await shop.expectAtomic()).toContain(id)
  })

  it('of the home closes the tenant of a commit whose row has changed since, and lists that once', async () => {
    await using shop = await startMixed({ servers: servers.slice(0, 2) })
    const { us, eu, faults } = shop
    await us.sql('insert into counters values (1, 0)')
    await shop.works()
    const update = 'insert into seats values (57, $id); update counters set n = 1'
    const { id } = await shop.signUpUntil('prepared', () => shop.cutOff('us', true), update)
    faults.failing = /insert into meridian.mixed_receipt values \(\$1\)/
    await shop.failOver('us')
    await shop.fenceOpen(eu, 0)
    await eu.sql('update counters set n = 2')
    faults.failing = undefined
    await shop.noted(eu, /^closed tenants: 57\. .*a row of counters has changed since/)
    shop.cutOff('us', false)
    await shop.noted(us, /^closed tenants: 57\./)
    for (const choice of ['shop', '--outage us'])
      expect((await shop.listed(choice)).toSorted(), choice).toEqual([`insert users ${id}`, 'update counters 1'])
    await eu.sql('update counters set n = 0')
    await shop.until('nothing is listed', async () => (await shop.listed('shop')).length === 0)
    expect(await eu.sql('select n from counters')).toEqual([{ n: 1 }])
    await shop.until('the tenant is free', async () => (await us.sql('table meridian.mixed_hold')).length === 0)
  })

  it.each([
    ['whose rows had come back', 'finished'],
    ['that a person has dropped', 'prepared'],
  ] as const)('of the home does not repeat a commit %s', async (_, step) => {
    await using shop = await startMixed({ servers: servers.slice(0, 2) })
    const { us, eu, faults, until } = shop
    await shop.works()
    faults.failing = /set outcome =|insert into meridian.mixed_receipt values \(\$1\)/
    const counts = 'insert into seats values (57, $id); insert into counters values (1, 0)'
    await shop.signUpUntil(step, () => shop.cutOff('us', true), counts)
    await shop.failOver('us')
    await shop.fenceOpen(eu, 0)
    if (step === 'finished') await eu.sql('delete from counters')
    else {
      await shop.noted(eu, /^closed tenants: 57\./)
      await shop.command('quarantine drop shop --yes --region eu', [0, 6])
    }
    faults.failing = undefined
    shop.cutOff('us', false)
    await until('the request has ended', async () => {
      return (await eu.sql('select from meridian.mixed_request where outcome is null')).length === 0
    })
    await until('nothing is listed', async () => (await shop.listed('shop')).length === 0)
    await shop.settled()
    for (const site of [eu, us])
      await until('no counter', async () => (await shop.idsAt(site, 'counters')).length === 0)
  })

  it('of the origin by a third region lists each missing half, and nothing of an undecided commit', async () => {
    await using shop = await startMixed({ servers })
    const { us, faults } = shop
    const [, , ap] = shop.sites
    await shop.works()
    faults.failing = FINISHING
    const lacksUser = await shop.signUpUntil('decided', (id) => shop.arrived(ap, 'seats', id))
    // From here on, no seat reaches the next owner. The agent does not end a session of this name.
    const holder = await ap.database.connect('postgres')
    await holder.query(`set application_name = 'meridian check'; begin; lock public.seats in share mode`)
    const lacksSeat = await shop.signUpUntil('decided', async () => {
      const [{ gid }] = await us.sql('select gid from pg_prepared_xacts order by prepared desc')
      // In upper case, this is not among the failing queries.
      await us.sql(`COMMIT PREPARED '${gid}'`)
    })
    await shop.signUpUntil('prepared', () => servers[1].kill())
    shop.cutOff('eu', true)
    await holder.query('select pg_terminate_backend(pid, 10000) from pg_stat_subscription')
    await holder.end()
    faults.failing = undefined
    await shop.failOver('eu', 'ap')
    await shop.until('the home rolls back', async () => (await shop.prepared(us)).length === 0)
    await servers[1].start()
    shop.cutOff('eu', false)
    const missing = [`insert users ${lacksUser.id}`, `insert seats ${lacksSeat.id}`]
    for (const choice of ['shop', 'shop/57', '--outage eu'])
      expect.soft(await shop.listed(choice), choice).toEqual(missing)
    for (const site of [us, ap])
      await site.sql(await shop.command(`quarantine list --outage eu --sql --owner ${site.name}`))
    expect(await shop.expectAtomic()).toEqual(expect.arrayContaining([lacksUser.id, lacksSeat.id]))
  })
})
