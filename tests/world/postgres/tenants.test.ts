import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)

async function start(options = {}) {
  const regions = await startPostgresRegions({ servers, ...options })
  const json = async (line: string, exits?: number[]) => JSON.parse(await regions.command(`${line} --json`, exits))
  const owners = async (more = '') =>
    (await json(`tenant list shop${more}`)).tenants.map(({ tenant, owner }) => `${tenant} ${owner}`)
  await regions.open()
  await regions.settled()
  return { ...regions, json, owners }
}

it('moves tenants under writes, restricts one, and leaves no trace when all are back', async () => {
  await using regions = await start()
  await using folder = await tempDir('tenants-')
  const { us, eu, json, owners } = regions
  const command = (line: string, exits?: number[]) => regions.command(line, exits)
  const [moves, home, placed] = ['eu.csv', 'home.yaml', 'placed.yaml'].map((name) => join(folder.path, name))
  await using bank = await startBank(regions, [1, 7, 8, 42])
  await bank.wrote(us)
  await writeFile(home, await command('export'))

  await writeFile(moves, 'tenant;region\n7;eu\n8;europe\n007;eu\n')
  expect(await command(`tenant move shop --from-file ${moves}`, [2, 3, 4])).toMatch(
    /line 3: no region europe.*line 4: "7" is named twice/s,
  )
  await writeFile(moves, 'tenant;region\n7;eu\n8;eu\n1;us\n')
  expect(await command(`tenant move shop --from-file ${moves} --dry-run`, [0, 6])).toContain(
    '2 of 3 tenants would change',
  )
  expect((await json('tenant move shop/2 --to eu --dry-run', [0, 6])).warnings).toEqual([
    expect.stringContaining('without rows: 2'),
  ])
  expect(await owners(' --owner eu')).toEqual([])
  await command(`tenant move shop --from-file ${moves}`)
  expect(await command('tenant move shop/7 --to eu')).toContain('nothing to do')
  await command('tenant restrict shop/42 --to eu')
  expect(await us.sql('select from ledger where tenant = 42 union all select from accounts where tenant = 42')).toEqual(
    [],
  )
  await bank.wrote(eu, 5, [7, 8, 42])

  expect(await owners()).toEqual(['1 us', '7 eu', '8 eu', '42 eu'])
  expect(await owners(' --after 1 --limit 2')).toEqual(['7 eu', '8 eu'])
  expect(await owners(' --restricted')).toEqual(['42 eu'])
  expect(await json('tenant show shop/042')).toMatchObject({
    tenant: '42',
    standbys: [],
    residency: ['eu'],
    size: { rowsExact: true },
  })
  for (const line of ['range list', 'shard list', 'residency show'])
    expect(await command(line)).toMatch(/shop +42 +43 /)
  await writeFile(placed, await command('export'))
  expect(await command(`diff -f ${placed}`)).toBe('the cluster is as the file says\n')

  await command('tenant restrict shop/42 --lift')
  await command(`apply -f ${home}`)
  await regions.until('the ranges merge', async () => (await json('range list')).ranges.length === 1)
  await bank.wrote(us)
  expect(await bank.missing()).toEqual([])

  await us.stopAgent()
  expect(await json('tenant show shop/42', [6])).toMatchObject({ size: null, unasked: [{ region: 'us' }] })
})

it.each([
  [
    'uuid',
    '0B9E6C1E5F6D4D3A9C1B2F1F6A7E8D9F',
    '0b9e6c1e-5f6d-4d3a-9c1b-2f1f6a7e8d9f',
    '0b9e6c1e-5f6d-4d3a-9c1b-2f1f6a7e8da0',
  ],
  ['text', String.raw`é/o'b\x20"\\`, `é/o'b "\\`, `é/o'b "\\ `],
])('moves a tenant of the type %s without its neighbour', async (keyType, typed, tenant, neighbour) => {
  await using regions = await start({
    keyType,
    tables: ['notes'],
    schema: `create table notes (tenant ${keyType}, id int, primary key (tenant, id))`,
  })
  const { us, eu, until } = regions
  await until('us takes writes', () => us.sql('insert into notes values ($1, 1), ($2, 1)', [tenant, neighbour]))
  await regions.command(`tenant move shop/${typed} --to eu`)
  expect(await regions.owners()).toEqual([`${tenant} eu`, `${neighbour} us`])
  await until('eu takes writes', () => eu.sql('insert into notes values ($1, 2)', [tenant]))
  await expect(eu.sql('insert into notes values ($1, 2)', [neighbour])).rejects.toThrow('NOT_LEADER')
  expect(await regions.owners(' --sort size')).toHaveLength(2)
})
