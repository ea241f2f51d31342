import { startPostgres } from '@meridian/postgres/testing'
import { expect, it } from 'vitest'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

const others = sharedServers(1)

it('names the cause once: the database is down, it was promoted, or its agent is down', async () => {
  await using primary = await startPostgres()
  await using standby = await startPostgres({ standbyOf: primary })
  await using regions = await startPostgresRegions({ servers: [primary, ...others], members: { us: [standby] } })
  const { us } = regions
  await regions.open()
  await regions.settled()
  /** Waits until the cluster has exactly these problems of databases, and `us` names them first. Each server has its own error in brackets. */
  const statusWith = (...kinds: string[]) =>
    regions.until(`status shows ${kinds.join() || 'no problem'}`, async () => {
      const status = JSON.parse(await regions.command('status --json', [0, 6]))
      const found = (status.databases ?? []).map(({ kind, region }) => `${kind} ${region}`)
      const impaired = status.regions.find(({ region }) => region === 'us').health?.impaired
      const isSame = found.join() === kinds.map((kind) => `${kind} us`).join()
      return (
        isSame &&
        (status.databases ?? []).every(({ text }) => impaired?.[0]?.startsWith(text.split(' (')[0])) && { impaired }
      )
    })
  const text = () => regions.command('status', [0, 6])
  await statusWith()

  const admin = await standby.database('postgres').connect('postgres')
  const [{ lsn }] = await us.sql('select pg_current_wal_insert_lsn() as lsn')
  await regions.until('the standby is current', async () => {
    return (await admin.query('select where pg_last_wal_replay_lsn() >= $1', [lsn])).rowCount === 1
  })
  await primary.kill()
  expect((await statusWith('database-down')).impaired[0]).toMatch(
    /^the database of shop in us is down, and its agent is running/,
  )
  expect(us.agent.status().isDatabaseDown).toBe(true)
  const down = await text()
  expect(down).toMatch(/^Needs attention: PostgreSQL is down in us/)
  expect(down).not.toMatch(/has stopped here as a standby/)
  expect(down).not.toMatch(/--even-alive|replicas? move|nodes? down/)
  expect(await regions.command('explain node us-pg')).not.toMatch(/replicas move/)

  regions.cutStreams('us', true)
  await admin.query('select pg_promote()')
  await admin.end()
  await statusWith('database-promoted')
  expect(await text()).toMatch(/^Needs attention: PostgreSQL was promoted in us/)
  expect(us.agent.status().promotedWallMs).toBeGreaterThan(0)
  regions.cutStreams('us', false)
  await statusWith()

  await us.stopAgent()
  expect((await statusWith('agent-down')).impaired.join()).not.toMatch(/--even-alive|replicas? move|nodes? down/)
})
