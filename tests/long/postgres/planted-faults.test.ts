import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { loadProcessConfig } from '@meridian/deploy'
import type { JudgedClaim } from '@meridian/history/checkers'
import { connect, parseAddress } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { openDrillLab, PATIENT } from '../../support/drill-lab.ts'
import type { DrillLab } from '../../support/drill-lab.ts'
import { MAIN } from '../../support/program.ts'

// Damages a lab's databases by hand while the workload with every kind of write runs. Each of its claims must notice.

vi.setConfig({ testTimeout: 900_000, hookTimeout: 600_000 })

const [US, EU, RESTRICTED] = ['9000000000', '9000000001', '8999999999']
const ENTRIES = 'public.meridian_drill_entries'
const USERS = 'public.meridian_drill_users'
/** Bypasses the fence and the claims. */
const UNFENCED = 'set local session_replication_role = replica'

const opened = new AsyncDisposableStack()
let shop: DrillLab
let [us, eu, ap]: Database[] = []

beforeAll(async () => {
  shop = await openDrillLab(opened)
  const superuser = async (region: string): Promise<Database> => {
    const { agents } = await loadProcessConfig(join(shop.data, 'regions', region, 'meridian.yaml'))
    const db = await connect({ ...parseAddress(agents?.[0]?.url ?? ''), user: 'postgres' })
    opened.defer(() => db.end())
    return db
  }
  ;[us, eu, ap] = await Promise.all(['us-east', 'eu-west', 'ap-southeast'].map(superuser))
})
afterAll(() => opened.disposeAsync())

/** Repeats a statement until it finds a row. */
const plant = (db: Database | undefined, sql: string): Promise<unknown> =>
  waitFor(sql, async () => [await db?.query(sql)].flat().at(-1)?.rowCount !== 0, PATIENT)

/** Runs the workload until `damage` has resolved, and each region has made more writes. Returns the violated claims. */
async function violatedBy(damage: (run: string) => Promise<void>): Promise<Record<string, string>> {
  const args = ['--data', shop.data, 'workload', 'run', '--kind', 'postgres', '--writes', 'all', '--json']
  const child = spawn(process.execPath, [MAIN, ...args], { stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = once(child, 'close')
  const said = { out: '', err: '' }
  child.stdout.on('data', (chunk) => (said.out += chunk))
  child.stderr.on('data', (chunk) => (said.err += chunk))
  const giveUp = (): string | undefined => (child.exitCode === null ? undefined : said.out + said.err)
  try {
    await waitFor('the load', () => said.out.includes('"second"'), { ...PATIENT, giveUp })
    await damage(/drill-[0-9a-f]{8}/.exec(said.err)?.[0] ?? expect.unreachable(said.err))
  } finally {
    child.kill('SIGINT')
    await ended
  }
  const { claims }: { claims: JudgedClaim[] } = JSON.parse(said.out.trim().split('\n').at(-1) ?? '')
  expect(child.exitCode, said.err).toBe(6)
  return Object.fromEntries(claims.flatMap(({ claim, verdict, why }) => (verdict === 'invalid' ? [[claim, why]] : [])))
}

/** Waits until the workload has inserted so many more global rows. Each is followed by a request in some region. */
async function moreUsers(run: string, count: number): Promise<void> {
  const total = async (): Promise<number> =>
    Number((await us?.query(`select count(*) from ${USERS} where run = '${run}'`))?.rows[0]?.count)
  const before = await total()
  await waitFor('more users', async () => (await total()) >= before + count, PATIENT)
}

it('notices the old rows that a role reads once it has allowed them', async () => {
  const alter = (change: string) => Promise.all([us, eu, ap].map(async (db) => db?.query(`alter role drill ${change}`)))
  await alter(`set meridian.max_age = '1min'`)
  const violated = await violatedBy((run) => moreUsers(run, 100))
  await alter('reset meridian.max_age')
  expect(violated).toMatchObject({
    search: expect.stringContaining('missed'),
    registers: expect.stringContaining('was acknowledged'),
  })
})

it('notices damaged rows, leftovers, stale reads and wrong errors', async () => {
  const violated = await violatedBy(async (run) => {
    const one = (table: string, condition: string): string =>
      `ctid = (select ctid from ${table} where run = '${run}' and ${condition} limit 1)`
    const isOldInsert = `tenant = ${US} and name like 'op-%' and n is null and member is null`
    await plant(us, `delete from ${ENTRIES} where ${one(ENTRIES, isOldInsert)}`)
    await plant(us, `delete from ${ENTRIES} where ${one(ENTRIES, `tenant = ${US} and member is not null`)}`)
    await plant(
      us,
      `update public.meridian_drill set amount = amount + 1 where tenant = ${US} and run = '${run}' and name = 'account 0'`,
    )
    await plant(us, `update ${USERS} set n = n + 5 where run = '${run}' and name = 'counter'`)
    await plant(
      eu,
      `update ${ENTRIES} set n = 999999 where tenant = ${EU} and run = '${run}' and name = 'register of eu-west'`,
    )
    await plant(ap, `${UNFENCED}; insert into ${ENTRIES} values (${RESTRICTED}, 'planted', 'row')`)
    await plant(eu, `${UNFENCED}; update public.accounts set balance = 0 where tenant_id = 1 and id = 1`)
    await plant(
      us,
      `${UNFENCED}; insert into meridian.claim select name, gen_random_uuid(), ${US} from meridian.claimed_index`,
    )
    await plant(ap, `begin; prepare transaction 'planted'`)
    await plant(ap, `select pg_advisory_lock(hashtext('${run}/'))`)
    await plant(
      ap,
      `alter table ${USERS} enable row level security; create policy blind on ${USERS} using (name = 'counter') with check (true)`,
    )
    await plant(
      eu,
      `create function public.refuse() returns trigger language plpgsql as $$ begin
         raise 'planted' using errcode = case when random() < 0.5 then 'XX000' else '0A000' end; end $$;
       create trigger refuse before insert on ${ENTRIES} for each row when (new.tenant = ${RESTRICTED}) execute function public.refuse()`,
    )
    await moreUsers(run, 40)
  })
  await ap?.query(`rollback prepared 'planted'`)
  await ap?.query(`drop policy blind on ${USERS}; alter table ${USERS} disable row level security`)
  await eu?.query('drop function public.refuse cascade')

  const matching = Object.entries({
    writes: /was acknowledged, and is lost/,
    mixed: /has lost one half/,
    sums: /20001 instead of 20000/,
    total: /80001 instead of 80000/,
    counters: /the counter for global rows is/,
    registers: /read 999999/,
    restricted: /ap-southeast had 1 rows/,
    verify: /accounts .* is changed in eu-west/,
    claims: new RegExp(`tenant ${US} has`),
    prepared: /ap-southeast: the transaction planted/,
    locks: /ap-southeast: process/,
    'next-request': /next-request in ap-southeast/,
    errors: /XX000/,
    supported: /0A000/,
    heals: /restricted in \S+ for restricted tenant does not work/,
  })
  expect(violated).toMatchObject(
    Object.fromEntries(matching.map(([claim, why]) => [claim, expect.stringMatching(why)])),
  )
})

it('notices a unique value that two regions have accepted', async () => {
  const violated = await violatedBy(async (run) => {
    for (const db of [us, eu, ap])
      await plant(db, 'alter table public.meridian_drill_values drop constraint meridian_drill_values_value_key')
    await plant(
      us,
      `select from public.meridian_drill_values where run = '${run}' group by value having count(distinct tenant) > 1`,
    )
  })
  expect(violated).toMatchObject({ unique: expect.stringContaining('exists twice') })
})
