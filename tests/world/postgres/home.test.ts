import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { startWithHome } from '../../support/postgres-home.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)

it('says what a move would break, keeps the global rows everywhere, and moves the home', async () => {
  await using regions = await startWithHome(servers, 'bigint', ['eu'])
  await using folder = await tempDir('home-')
  const { us, eu, json, said, commit, command, until } = regions
  await eu.sql('create table forgotten (id int)')
  expect(await until('the home is well', () => json('home show shop'))).toMatchObject({
    owner: 'us',
    standbys: [{ region: 'eu', state: 'following' }],
    tables: { global: ['sessions', 'users'], nullable: ['tags'] },
    problems: [],
  })

  await commit(us, 'insert into users values (1)')
  await commit(us, 'insert into notes values (7, 1), (8, 1); insert into tags values (7, 1)')
  await commit(
    us,
    'insert into tags values (42, 2); insert into users values (2), (3); insert into tags values (null, 3)',
  )
  await commit(
    us,
    'set transaction isolation level serializable; insert into users values (4); insert into notes values (42, 1); insert into sessions values (1)',
  )
  await commit(
    us,
    'begin; insert into notes values (7, 2); savepoint s; insert into users values (5); rollback to s; commit',
  )
  await commit(us, 'begin; insert into notes values (7, 3); insert into users values (6); rollback')
  const counts = async (line: string): Promise<string[]> =>
    (await json(`${line} --to eu --dry-run`, [0, 6])).mixedWrites
      .map(({ tenant, table, transactions }) => `${tenant} ${table} ${transactions}`)
      .toSorted()
  expect(await counts('tenant move shop/7')).toEqual([])
  expect(await counts('tenant move shop/42')).toEqual(['42 sessions 1', '42 tags 1', '42 users 2'])
  expect(await counts('home move shop')).toEqual(['42 sessions 1', '42 tags 1', '42 users 2'])
  expect(await said('tenant move shop/42 --to eu --dry-run')).toMatch(
    /tenant 42 had 2 transactions since \S+Z that also wrote users; away from the home they commit across the WAN.*only through a proxy.*earlier ones are unknown/,
  )

  await commit(us, 'insert into notes values (8, 9); update notes set tenant = 9 where id = 9')
  await commit(us, 'delete from notes where id = 9')
  expect(await said('tenant move shop/8 --to eu --dry-run')).toMatch(
    /1 transaction since \S+Z passed rows of notes between tenant 8 and tenant 9; with different owners they are refused/,
  )

  expect(await said('tenant restrict shop/0 --to us')).toMatch(/RESIDENCY_VIOLATION.*keep them from eu/)
  expect(await said('residency set shop/5 --regions us')).toMatch(/RESIDENCY_VIOLATION.*tenants from shop\/1 on/)
  expect(await said('tenant move shop/0 --to us --standbys none')).toMatch(/^exit 2 .*eu would lose the global rows/)

  await command('home move shop --to eu')
  await commit(eu, 'insert into users values (9)')
  await until('us has the new user', async () => (await us.sql('select from users where id = 9')).length === 1)
  const owners = async (exits?: number[]) =>
    (await json('tenant list shop', exits)).tenants.map(({ tenant, owner }) => `${tenant} ${owner}`)
  expect(await owners()).toEqual(['7 us', '8 us', '42 us'])
  expect(await command('home move shop --to eu')).toContain('nothing to do')
  const file = join(folder.path, 'cluster.yaml')
  await writeFile(file, await command('export'))
  expect(await command(`diff -f ${file}`)).toBe('the cluster is as the file says\n')
  expect(await said('range standbys shop/ --set none')).toContain('us would lose the global rows')
  expect(await said('residency show shop')).toContain(
    '(sessions, users, tags) are in every region that has its tenants',
  )

  const finding = 'shop has tables of no kind in eu: forgotten.'
  await until('status names the table', async () => (await said('status')).includes(finding))

  await eu.stopAgent()
  expect(await owners([6])).toEqual(['7 us', '8 us', '42 us'])
  expect(await said('home show shop')).toMatch(/^exit 6 .*eu is not known to work/)
  expect(await said('home move shop --to us --dry-run')).toMatch(
    /it is unknown whether transactions.*eu did not report/,
  )
})
