import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { OutageReport } from '@meridian/cli'
import { findPostgres } from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'
import { waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { openDrillLab, PATIENT } from '../../support/drill-lab.ts'
import type { DrillLab } from '../../support/drill-lab.ts'
import { meridian } from '../../support/meridian.ts'

// A lab with a copy of a user's database: tenants of text, a global table, and no table for drills.

vi.setConfig({ testTimeout: 900_000, hookTimeout: 600_000 })

const SCHEMA = `
  create table users (id integer primary key, name text);
  create table orgs (slug text collate "C" primary key);
  create table notes (
    org text collate "C" not null references orgs, id uuid default gen_random_uuid(), author integer references users, primary key (org, id));
  insert into users values (1, 'ann');
  insert into orgs values ('007'), ('<b>&'), ('alone'), ('kept');
  insert into orgs select 't' || lpad(n::text, 4, '0') from generate_series(0, 9999) n`

const opened = new AsyncDisposableStack()
let copy: DrillLab

beforeAll(async () => {
  const source = await opened.use(await startPostgres()).createDatabase('notes', SCHEMA)
  copy = await openDrillLab(opened, '--from', source.url('app'), '--tenant', 'orgs')
})
afterAll(() => opened.disposeAsync())

const program = (name: string): string => join(findPostgres()[0].bin, name)

async function outage(...more: string[]): Promise<OutageReport & { code: number | null }> {
  const { code, out } = await meridian(copy.data, 'outage', 'show', '--json', ...more)
  return { ...JSON.parse(out).outages[0], code }
}

it('loses the home under pgbench, reports each tenant, and makes no table', async () => {
  const script = join(copy.folder, 'note.sql')
  await writeFile(script, `/* meridian.key='007' */ insert into notes (org) values ('007');`)
  const command = JSON.stringify([program('pgbench'), '-n', '-T', '600', '-R', '3', '-f', script])
  // The region may have the global leader: see lose-global-leader-region.
  const settings = ['region=us-east', 'objectives.recoveryTime=23s', `workload.command=${command}`]
  const result = await copy.drill('lose-region', ...settings)
  expect([result.verdict, result.probed], result.told).toEqual(['passed', true])
  expect(result.claims).toContainEqual(expect.objectContaining({ claim: 'program', verdict: 'valid' }))
  expect(await copy.sql('us-east', 'notes/007', 'select from public.notes limit 20')).toHaveLength(20)
  expect(await copy.sql('us-east', 'notes', `select from pg_tables where schemaname = 'public'`)).toHaveLength(3)
  const [tenants, home] = [result.outages?.[0]?.tenants ?? [], result.outages?.[0]?.home]
  expect(tenants.slice(0, 2).map(({ tenant, state }) => `${tenant} ${state}`)).toEqual([
    '007 taken-over',
    '<b>& taken-over',
  ])
  expect(home).toMatchObject({ state: 'taken-over', lostTransactions: 0 })
  // The client also waits for its proxy, and the servers may count from the last renewal.
  expect(tenants[0]?.pauseMs).toBeGreaterThan(6000)
  expect(tenants[0]?.pauseMs).toBeLessThan((result.recoveryMs ?? 0) + 2500)
  // The return pauses them again.
  expect(result.moves[0]?.tenants[0]).toEqual({ tenant: '007', freezeMs: expect.any(Number) })
  expect(await readFile(join(result.folder, 'report.html'), 'utf8')).toMatch(/<h2>Tenants<.*b&gt;&amp;/s)
})

it('heals the faults when a check fails, and fails with its output', async () => {
  const [file, mark] = [join(copy.folder, 'mine.yaml'), join(copy.folder, 'mark')]
  const check = `"$0" -XAt "$DATABASE_URL" -c 'select 1' || exit 75; test ! -e ${mark} || { echo "sums differ"; exit 3; }`
  const drill = {
    name: 'mine',
    workload: { kind: 'auto' },
    check: { command: ['sh', '-c', check, program('psql')], every: '1s' },
    steps: [
      { delay: { by: '100ms' } },
      { run: { command: ['touch', mark], undo: ['rm', '-f', mark] } },
      { wait: '1m' },
    ],
  }
  await writeFile(file, JSON.stringify(drill))
  const { verdict, why, told, steps } = await copy.drill(file)
  expect([verdict, why], told).toEqual(['failed', expect.stringMatching(/exit code 3.*sums differ/s)])
  expect(steps.at(-1)?.status).toBe('unfinished')
  expect(JSON.parse(await copy.lab('status --json')).faults).toEqual([])
  await expect(readFile(mark)).rejects.toThrow('ENOENT')
})

it('tells who cannot write during a real outage, and afterwards who lost what', async () => {
  await Promise.all([
    copy.inTurn('shard split notes/t', 'shard split notes/u', 'range transfer notes/t --to eu-west'),
    copy.inTurn('residency allow notes users', 'tenant restrict notes/kept --to eu-west'),
    copy.inTurn('tenant move notes/alone --to eu-west --standbys none'),
  ])
  await copy.inTurn('range policy notes --max-lag 30s', 'replication list')
  const note = (org: string) => copy.sql('eu-west', `notes/${org}`, `insert into public.notes (org) values ('${org}')`)
  await copy.lab('cut eu-west')
  // Its lease lasts some seconds more.
  await Promise.all(['t0007', 't0007', 't9999'].map(note))

  const isTaken = async () => {
    const seen = await outage('--limit', '4')
    return seen.ongoing && seen.tenants[2]?.state === 'taken-over' && seen
  }
  const during = await waitFor('the takeover', isTaken, PATIENT)
  expect(during).toMatchObject({ code: 6, region: 'eu-west', lostTransactions: null, home: null, more: true })
  expect(during.tenants[2]).toMatchObject({ tenant: 't0000', lostTransactions: null })
  expect((await outage('--only', 'stopped')).tenants.slice(0, 2)).toMatchObject([
    { tenant: 'alone', state: 'stopped', stayed: 'no-standby', wholeRange: false },
    { tenant: 'kept', state: 'stopped', stayed: 'residency', residency: ['eu-west'] },
  ])

  await copy.lab('heal')
  await waitFor('the end of the outage', async () => (await outage('--limit', '1')).code === 0, PATIENT)
  const isWhole = async () => {
    const seen = await outage('--limit', '20000')
    return seen.code === 0 && seen
  }
  const after = await waitFor('all pages', isWhole, PATIENT)
  expect(after).toMatchObject({ ongoing: false, lostTransactions: 3, more: false })
  expect([after.tenants.length, new Set(after.tenants.map(({ tenant }) => tenant)).size]).toEqual([10_002, 10_002])
  const waited = after.tenants.filter(({ state }) => state === 'resumed')
  expect(waited.map(({ tenant, stayed }) => `${tenant} ${stayed}`)).toEqual(['alone no-standby', 'kept residency'])
  expect(waited[0]?.pauseMs).toBeGreaterThan(9000)
  expect((await outage('--only', 'stayed')).tenants).toEqual(waited)
  const { tenants } = await outage('--only', 'lost')
  expect(tenants.map(({ tenant, lostTransactions }) => `${tenant} ${lostTransactions}`)).toEqual(['t0007 2', 't9999 1'])
})
