import { READ_LEASE } from '@meridian/postgres'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { at, startBank } from '../../support/postgres-bank.ts'
import type { Bank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { PostgresRegions, Site } from '../../support/postgres-regions.ts'

/** The last two move together. The bank has only `MOVER`. */
const [OTHER, MOVER, SLOW] = [1, 42, 43]
const fill = (tenant: number, from: number, count = 1): string =>
  `insert into accounts select ${tenant}, id, 0 from generate_series(${from}, ${from + count - 1}) id`

describe('a move', () => {
  const servers = sharedServers(2)
  const stack = new AsyncDisposableStack()
  let regions: PostgresRegions
  let bank: Bank
  beforeAll(async () => {
    regions = stack.use(await startPostgresRegions({ servers }))
    await regions.open()
    bank = stack.use(await startBank(regions, [MOVER]))
    await regions.settled()
    await regions.command(`shard split ${at(MOVER)}`)
    await regions.settled()
  }, 300_000)
  afterAll(() => stack.disposeAsync())

  const move = (id: string, { name }: Site) =>
    regions.command(`range transfer ${at(MOVER)} --to ${name} --operation ${id}`)
  const noted = (id: string, note: RegExp) =>
    regions.until(`${id} notes ${note}`, async () => note.test(await regions.command(`ops show ${id} --json`)))
  const session = async (site: Site) => stack.adopt(await site.connectApp(MOVER), (client) => client.end())

  it('lets writes go on while a large transaction of another tenant holds its barrier up', async () => {
    const { us, eu } = regions
    const [large, brake] = [await session(us), await session(eu)]
    // The target is as slow as the test wants: the last row waits for a lock there.
    const last = `tenant = ${OTHER} and id = 3`
    await large.query(fill(OTHER, 3))
    await brake.query('begin')
    await regions.until(
      'the lock',
      async () => (await brake.query(`select from accounts where ${last} for update`)).rowCount === 1,
    )
    // The freeze waits for this session as for a proxy, so the commit comes before the barrier.
    await large.query(`${READ_LEASE.joinSql}; begin; ${fill(OTHER, 1000, 30_000)}; delete from accounts where ${last}`)
    const froze = Promise.withResolvers<unknown>()
    us.at('freeze-fence', () => froze.resolve(large.query('commit; select pg_advisory_unlock_all()')))
    const moved = move('behind', eu)
    await froze.promise
    await noted('behind', /"follow"/)
    await bank.wrote(us, 3, [MOVER])
    await brake.query('rollback')
    await moved
    await bank.wrote(eu, 3, [MOVER])
    expect(eu.count('copy-rows')).toBe(1)
  })

  it('waits for a long transaction in its own range, which commits', async () => {
    const { us, eu } = regions
    const [long, brake] = [await session(eu), await session(eu)]
    await brake.query('select pg_advisory_lock(1)')
    await long.query(`begin; ${fill(SLOW, 10)}`)
    const committed = long.query('select pg_advisory_xact_lock(1); commit')
    const moved = move('long', us)
    await noted('long', /for a long transaction in eu/)
    await bank.wrote(eu, 3, [MOVER])
    await brake.query('select pg_advisory_unlock(1)')
    await Promise.all([committed, moved])
    expect(await us.sql(`select from accounts where tenant = ${SLOW}`)).toHaveLength(1)
  })

  it('of a neighbour, with its cut and its merge, refuses no write', async () => {
    const writer = await session(regions.us)
    const stopped = new AbortController()
    const write = async (): Promise<void> => {
      for (let id = 0; !stopped.signal.aborted; id++) await writer.query(`${fill(2, id)}; select pg_sleep(0.02)`)
    }
    const moveTwice = async (): Promise<void> => {
      for (const to of ['eu', 'us']) await regions.command(`tenant move shop/5 --to ${to}`)
      await regions.until('the merge', () => regions.us.positions().length <= 2)
      await regions.settled()
    }
    await expect(Promise.all([write(), moveTwice().finally(() => stopped.abort())])).resolves.toHaveLength(2)
  })

  it('ends a forgotten transaction, and has lost no acknowledged one', async () => {
    const { us, eu } = regions
    await bank.wrote(us, 1, [MOVER])
    const forgotten = await session(us)
    await forgotten.query(`begin; ${fill(SLOW, 11)}`)
    await move('forgotten', eu)
    await expect(forgotten.query('commit')).rejects.toThrow(/connection/)
    await bank.wrote(eu, 3, [MOVER])
    expect(await bank.missing()).toEqual([])
    expect(await regions.lost()).toEqual([])
  })
})
