import { join } from 'node:path'
import { rows, withDatabase } from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'
import { freePort, startEtcd, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { startPatroni } from '../../support/patroni.ts'
import type { Patroni } from '../../support/patroni.ts'
import { startBank } from '../../support/postgres-bank.ts'
import { startPostgresRegions } from '../../support/postgres-regions.ts'

it(
  'follows the primary that Patroni promotes after a kill in a transfer, and loses no acknowledged transaction',
  { timeout: 900_000 },
  async () => {
    await using stack = new AsyncDisposableStack()
    const folder = stack.use(await tempDir('meridian-patroni-')).path
    // Patroni speaks JSON to etcd.
    const { endpoints } = stack.use(await startEtcd({ extraArgs: ['--enable-grpc-gateway=true'] }))
    const etcd = new URL(endpoints[0] ?? '').host
    const [first, away] = [stack.use(await startPostgres()), stack.use(await startPostgres())]
    const { programs } = first
    // Patroni takes over the server that has the roles, and clones the other member from it.
    await first.stop()
    const a = { name: 'a', other: 'b', port: first.port, dataFolder: first.dataFolder }
    const b = { name: 'b', other: 'a', port: await freePort(), dataFolder: join(folder, 'b') }
    const members: Patroni[] = []
    const start = async (member: typeof a): Promise<void> =>
      void members.push(stack.use(await startPatroni({ ...member, folder, etcd, programs })))
    const ask = ({ port }: typeof a, sql: string): Promise<unknown[]> =>
      withDatabase({ ...first.database('postgres').address('postgres'), hosts: [{ host: '127.0.0.1', port }] }, (db) =>
        rows(db, sql),
      )
    const diagnose = (): string => members.map((each) => each.logs().slice(-2_000)).join('\n')
    const until = (what: string, probe: () => Promise<unknown[]>): Promise<unknown> =>
      waitFor(what, async () => (await probe()).length > 0, { timeoutMs: 180_000, everyMs: 500, diagnose })
    const hasStandby = `select from pg_stat_replication where sync_state = 'sync'`
    await start(a)
    await until('a leads', () => ask(a, 'select where not pg_is_in_recovery()'))
    await start(b)
    await until('b is its synchronous standby', () => ask(a, hasStandby))

    await using regions = await startPostgresRegions({ servers: [first, away], members: { us: [b] } })
    const { us, eu } = regions
    await regions.open()
    await using bank = await startBank(regions, [1])
    await regions.settled()
    const hasFailoverSlots = programs.major >= 17
    if (hasFailoverSlots) {
      await until('b has the slot', async () => {
        await ask(a, 'select pg_log_standby_snapshot()')
        return ask(b, 'select from pg_replication_slots where synced and not temporary')
      })
    }
    const epoch = us.positions()[0]?.promised?.epoch ?? 0n
    us.at('freeze-fence', () => members[0]?.kill())
    await regions.command('range transfer shop/ --to eu --no-wait')
    await until('b is promoted', () => ask(b, 'select where not pg_is_in_recovery()'))
    // A promotion takes longer than a range stays frozen. So the transfer is aborted.
    await bank.wrote(us, 10)
    expect(us.positions()[0]?.promised?.epoch).toBeGreaterThan(epoch)
    await start(a)
    await until('a is back as a standby', () => ask(b, hasStandby))
    await regions.until('the second transfer', () => regions.command('range transfer shop/ --to eu'), MOVE_ABORTED)
    await bank.wrote(eu)
    await regions.settled()
    expect(await bank.missing()).toEqual([])
    // The promoted server cannot know that it was a synchronous standby.
    expect(await regions.lost()).toMatchObject([
      { id: 'unlisted', document: { unlisted: expect.stringMatching(/was promoted/) } },
    ])
    expect(eu.count('copy-rows')).toBe(hasFailoverSlots ? 1 : 2)
  },
)
