import { execFile } from 'node:child_process'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { obtainPgBoss } from '../../../packages/postgres-proxy/src/testing/drivers/obtain.ts'
import { one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { urlOf } from '../../support/applications/regions.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { MAIN, THIS_SOURCE } from '../../support/program.ts'

const servers = sharedServers(2)

it('the manual’s recipe for pg-boss runs the jobs of a moved and of a restricted tenant', async () => {
  await using stack = new AsyncDisposableStack()
  const { path: cwd } = stack.use(await tempDir('meridian-pg-boss-'))
  const page = await readFile(join(THIS_SOURCE.home, 'docs/postgres/deletes-and-jobs.md'), 'utf8')
  for (const [, name, text] of page.matchAll(/^```\w+\n(?:#|\/\/) (\S+)\n(.*?)^```/gms))
    await writeFile(join(cwd, name), text)
  await symlink(await obtainPgBoss(), join(cwd, 'node_modules'))
  const { regions, startProxy, ...us } = await startReading(stack, servers, { database: 'pg_boss' })
  const databases = regions.sites.map(({ database }) => `--database '${database.url()}'`).join(' ')
  const command = `'${process.execPath}' '${MAIN}' --server ${regions.serverOf('us')} $1 $2 ${databases} "\${@:3}"`
  const env = { ...process.env, PATH: `${servers[0].programs.bin}:${process.env.PATH}` }
  await promisify(execFile)('bash', ['-c', `meridian() { ${command}; }; . ./install.sh`], { cwd, env })

  const { startQueue, begin } = await import(join(cwd, 'queue.mjs'))
  const [errors, ran, moved] = [[], [], Promise.withResolvers()]
  const start = async (region: string, { connect, login }) => {
    const [app, worker] = [await connect(), await connect()]
    const boss = await startQueue(urlOf('app', login.port, 'shop'), 'pay', async ({ tenant, label }) => {
      await moved.promise
      await worker.query('select pg_advisory_lock($1)', [tenant])
      await worker.query('update accounts set balance = balance + 1 where tenant = $1', [tenant])
      await worker.query('select pg_advisory_unlock($1)', [tenant])
      ran.push(`${label} ${tenant} in ${region}`)
    })
    stack.defer(() => boss.stop({ graceful: false }))
    boss.on('error', (error) => errors.push(error))
    const add = async (tenant: number, label: string, end = 'commit') => {
      const options = await begin(app, tenant)
      await app.query('update accounts set note = $2 where tenant = $1', [tenant, label])
      await boss.send('pay', { tenant, label }, options)
      await app.query(end)
    }
    return { app, boss, add }
  }
  const inUs = await start('us', us)
  await inUs.add(57, 'pending')
  await regions.until('the move', () => regions.command('tenant move shop/57 --to eu'), MOVE_ABORTED)
  await regions.settled()
  moved.resolve()
  const inEu = await start('eu', await startProxy('eu'))
  const expectJobs = async (label: string, ...earlier: string[]) => {
    await inUs.add(57, 'undone', 'rollback')
    for (const { add, boss } of [inUs, inEu]) {
      for (const tenant of [1, 57]) await add(tenant, label)
      await boss.supervise()
    }
    const expected = ['1 in us', '1 in us', '57 in eu', '57 in eu'].map((job) => `${label} ${job}`).concat(earlier)
    await regions.until('the jobs', () => ran.length >= expected.length || errors.length > 0)
    expect([errors, ran.splice(0).toSorted((a, b) => a.localeCompare(b))]).toEqual([[], expected])
  }
  await expectJobs('moved', 'pending 57 in us')

  await regions.until('the restriction', () => regions.command('tenant restrict shop/57 --to eu'), MOVE_ABORTED)
  await regions.until(
    'the purge',
    async () => (await regions.us.sql('select from accounts where tenant = 57')).length === 0,
  )
  await regions.settled(0)
  await expectJobs('restricted')
  expect(await one(inUs.app, 'select array_agg(balance order by tenant) from accounts')).toEqual([4, 1005])
  const stored = `select data ->> 'label' as label from pgboss.job where data ->> 'tenant' = '57'`
  expect(await regions.us.sql(stored)).toEqual([{ label: 'pending' }])
})
