import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { startWithHome } from '../../support/postgres-home.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(3)

it.each([
  ['text', 'é', String.raw`shop/\x01`],
  ['uuid', '0b9e6c1e-5f6d-4d3a-9c1b-2f1f6a7e8d9f', 'shop/00000000-0000-0000-0000-000000000001'],
] as const)('gives a third database the global rows of %s tenants, and lets all leave', async (type, tenant, rest) => {
  await using regions = await startWithHome(servers, type, ['eu'])
  await using folder = await tempDir('home-')
  const { us, sites, json, said, commit, command, until } = regions
  const [, , ap = us] = sites
  const placement = async (): Promise<string[]> =>
    (await json('range list shop')).ranges.map(({ owner, standbys }) => [owner, ...standbys.toSorted()].join(' '))
  await commit(
    us,
    `insert into users values (1); insert into notes values ('${tenant}', 1); insert into tags values (null, 1)`,
  )

  const remedy = 'meridian home move shop --to us'
  expect(await said('home show shop')).toMatch(new RegExp(`^exit 6 .*no copy ap .*${remedy}`))
  for (const line of [`tenant move shop/${tenant} --to ap`, `tenant move shop/${tenant} --to us --standbys ap`])
    expect(await said(line)).toMatch(new RegExp(`ap has no copy of the global rows.*${remedy}`))
  expect(await said('home move shop --to ap')).toMatch(new RegExp(`^exit 0 .*tenant ${tenant} had 1 transaction since`))
  expect(await placement()).toEqual(['ap eu us', 'us eu'])
  await commit(ap, 'insert into users values (2)')
  expect(await ap.sql('select from notes')).toEqual([])
  expect((await json('tenant list shop')).tenants).toMatchObject([{ tenant, owner: 'us' }])
  await until('the home is well', () => command('home show shop'), ['FINDINGS'])

  const moved = join(folder.path, 'moved.yaml')
  await writeFile(moved, await command('export'))
  await command('home move shop --to us')
  await command(`apply -f ${moved}`)
  expect(await placement()).toEqual(['ap eu us', 'us eu'])
  expect(await command(`diff -f ${moved}`)).toBe('the cluster is as the file says\n')

  expect(await said('replication set shop --standbys none')).toMatch(/^exit 0 .*the first range stays in us too/)
  expect(await placement()).toEqual(['ap us', 'us'])
  expect(await said(`range transfer ${rest} --to eu`)).toContain('eu has no copy of the global rows')
  expect(await said(`range transfer ${rest} --to eu --dry-run`)).toMatch(/^exit 6 .*eu has no copy of the global rows/)
  await command(remedy.replace('meridian ', ''))
  await command('replication set shop --standbys none')
  expect(new Set(await placement())).toEqual(new Set(['us']))
  expect(await said('residency set shop --regions us')).toMatch(/^exit 0 .*Only the rule of the whole keyspace/)
  await commit(us, `insert into users values (3); insert into notes values ('${tenant}', 2)`)
  expect(await us.sql('select from users')).toHaveLength(3)
  await us.stopAgent()
  await command('residency clear shop')
  expect(await said('home show shop')).toMatch(/^exit 6 /)
  expect(await said(`tenant move shop/${tenant} --to eu --dry-run`)).toContain('eu has no copy')
})
