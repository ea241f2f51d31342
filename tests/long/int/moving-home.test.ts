import { setTimeout as delay } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(3)

it('no insert that claims a unique value fails while the home moves, alone or with its region', async () => {
  await using stack = new AsyncDisposableStack()
  const { regions, connect } = await startReading(stack, servers, { database: 'moving_home' })
  const { until, command, sites } = regions
  const run = (line: string) => until(line, () => command(line), MOVE_ABORTED).then(() => regions.settled())
  await run('tenant move shop/57 --to eu')
  const claims = `postgres claims ${sites.map(({ database }) => database.url()).join(' ')}`
  await command(`${claims} --on`)
  await until('the claims are filled', async () => (await command(claims)).match(/code_key is claimed/g)?.length === 3)

  const failures: string[] = []
  let [written, isOver] = [0, false]
  const write = async (tenant: number): Promise<void> => {
    const app = await connect(`shop/${tenant}`)
    const insert = (value: unknown) => `insert into accounts (tenant, note) values (${String(value)}, 'new')`
    for (let n = 0; ; n++) {
      if (isOver) return
      await (n % 2 === 0 ? app.query(insert('$1'), [tenant]) : app.query(insert(tenant))).then(
        () => written++,
        (error) => failures.push(`${tenant}: ${error.code} ${error.message} ${error.detail}`),
      )
      await delay(50)
    }
  }
  const writers = Promise.all([7, 57, 90].map(write))
  try {
    // The home leaves a writer's database, arrives in one, and moves between two others.
    for (const to of ['eu', 'ap', 'us']) await run(`home move shop --to ${to}`)
    await run('region evacuate us --to ap')
  } finally {
    isOver = true
    await writers
  }
  expect(failures).toEqual([])
  const added = `select from accounts where note = 'new'`
  await until('each insert has committed once', async () => (await regions.eu.sql(added)).length === written)
})
