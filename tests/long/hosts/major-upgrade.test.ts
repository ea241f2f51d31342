import { join } from 'node:path'
import { findPostgres } from '@meridian/postgres'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { isReadBy } from '../../../packages/postgres/src/stored/names.ts'
import { startBareMachines } from '../../support/bare-machines.ts'
import { install, unpack } from '../../support/installations.ts'
import { LEDGER_SCHEMA } from '../../support/ledger.ts'
import { manualOperator } from '../../support/manual-operator.ts'

// Types docs/postgres/major-upgrade.md on separate hosts, while applications without retries write. The servers of us-east and
// eu-west run the oldest PostgreSQL in MERIDIAN_POSTGRES, and the new one runs the newest. us-east has the first machine, a
// vote, the home, tenant 7, the restricted tenant 42, and the standby of tenant 20, which eu-west owns.

const SCHEMA = `${LEDGER_SCHEMA};
  create unique index on orders (entry);
  create table users (id bigserial primary key, email text unique);
  create table members (organization_id bigint references organizations, user_id bigint references users,
    primary key (organization_id, user_id));
  create unlogged table jobs (id int primary key);
  insert into users (email) values ('ann'); insert into members values (7, 1), (42, 1); insert into jobs values (1);
  grant all on all tables in schema public to app; grant all on all sequences in schema public to app`
const SLOWLY = { timeoutMs: 180_000, everyMs: 1000 }

const versions = findPostgres()
const [newest, oldest] = [versions[0], versions.at(-1)]
const forbidden = versions.length < 2 ? ' (needs two versions in MERIDIAN_POSTGRES)' : await whyNoHosts()
const opened = new AsyncDisposableStack()
let site, throughOld
let hasFailed = false
const { typing, machines, ledger } = manualOperator(() => site, [], 'docs/postgres/major-upgrade.md')
const { next, done, doneSoon, ended, placeholders } = typing

const url = (name: string) => `'postgres://postgres@db.${name}/shop?sslrootcert=/etc/ssl/db-ca.crt'`
const typed = (on: string, line: string) => ({ on, line: `meridian ${line}` })
const json = async (line: string) => JSON.parse((await done(typed('us2', line), '--json')).out)
const writeThrough = (proxy: string, port: number, tenants: number[]) =>
  tenants.map((tenant) => ledger.write(`${proxy}-${tenant}`, machines.proxyOf(proxy, port), tenant))

/** The replication slots that a database keeps for the old server. */
const slotsOf = async (name: string) =>
  (await site.database(name).query('table pg_replication_slots')).filter((slot) =>
    isReadBy(slot.slot_name, 'us-east-shop-agent'),
  )

async function enroll(command: { on: string; line: string }): Promise<string> {
  await typing.restartFor(command, command.on)
  return (await done(command)).out
}

describe.skipIf(forbidden !== '')(
  `from PostgreSQL ${oldest.major} to ${newest.major}${forbidden}`,
  { timeout: 600_000 },
  () => {
    beforeAll(async () => {
      const programs = { 'db.us': oldest.bin, 'db.eu': oldest.bin }
      site = opened.use(await startBareMachines(['us', 'eu', 'w', 'us2', 'app'], ['us', 'eu', 'us2'], programs))
      await unpack(join(site.folder, 'program'))
      for (const name of ['us', 'eu', 'w', 'us2']) await install(site.machine(name), join(site.folder, 'program'))
      await typing.storePasswords()
      await site.database('us').query('create database shop', 'postgres')
      await site.database('us').query(SCHEMA)
      const [region, witness] = typing.tokensIn(
        await enroll(typed('us', `init ${url('us')} --region us-east --tenant organizations`)),
      )
      const backup = join(site.machine('us2').home, 'old-certs')
      await done({ on: 'us', line: `cp -a state/certs ${backup}` }, '')
      placeholders
        .set('/mnt/safe/certs', backup)
        .set('/mnt/safe/certs-2', 'new-certs')
        .set('/var/lib/meridian/certs', 'state/certs')
      await enroll(typed('eu', `join --token ${region} --region eu-west --database ${url('eu')}`))
      await done(typed('w', `join --token ${witness} --region us-west --witness`))
      await done(typed('us', 'tenant move shop/20 --to eu-west'), '')
      await done(typed('us', 'residency allow shop users'), '')
      await done(typed('us', 'tenant restrict shop/42 --to us-east'), '')
      throughOld = writeThrough('us', 24_006, [7, 42])
      writeThrough('eu', 24_106, [20])
    }, 900_000)
    afterAll(() => opened.disposeAsync())
    beforeEach(({ onTestFailed, skip }) => {
      skip(hasFailed, 'an earlier step has failed')
      onTestFailed(() => {
        hasFailed = true
        process.stderr.write(site.logTails())
      })
    })

    it('the new server joins, and its machine becomes the first', async () => {
      placeholders.set('T', typing.tokensIn((await done(next('meridian token'), '')).out)[0])
      await enroll(next('meridian join'))
      expect((await ended(typed('us2', 'region remove us-east'), '--dry-run')).err).toContain('machine promote')
      await done(next('meridian machine promote'))
      await done(next('cp'), '')
      await ledger.expectFailures()
    })

    it('the drain widens no rule, and names what stays', async () => {
      const [restrict, evacuate] = [next('meridian tenant restrict'), next('meridian region evacuate')]
      expect((await ended(evacuate, '')).err).toMatch(/residency keeps 1 range out of us-east-2 \(shop\/42\)/)
      await done(restrict, '')
      await site.database('us').query('select lo_create(0)')
      expect(JSON.parse((await done(evacuate, '--json')).out).leftBehind).toEqual([
        'not moved from shop in us-east: large objects: 1',
        'not moved from shop in us-east: local tables: public.jobs',
      ])
      writeThrough('us2', 24_306, [7, 42])
      await ledger.stopWriters(...throughOld)
    })

    it('the old region leaves, and the new one has its vote, its home and its standbys', async () => {
      expect(await slotsOf('eu')).not.toEqual([])
      await done(next('meridian tenant restrict'), '')
      expect((await doneSoon(next('meridian machine remove'))).err).toContain('local tables: public.jobs')
      await done(next('meridian machine reset'))
      await done({ on: 'db.us', line: 'pg_ctl stop -D data' }, '')
      const { out } = await doneSoon(next('meridian status'), '')
      process.stdout.write(out)
      expect(out).not.toContain('region return')
      expect(typing.untyped).toEqual([])
      expect(await json('home show shop')).toMatchObject({ owner: 'us-east-2', standbys: [{ region: 'eu-west' }] })
      await done(typed('us2', 'token'), '')
      for (const name of ['eu', 'us2'])
        await waitFor('the old slots to go', async () => (await slotsOf(name)).length === 0, SLOWLY)
    })

    it('no write has failed, and the new server has each once', async () => {
      // Without the witness, only the new vote makes a majority.
      for (const other of ['us2', 'eu']) await site.cut('w', other)
      await doneSoon(typed('us2', 'replication set shop/7 --replacements eu-west'), '')
      await ledger.stopWriters(...ledger.writers)
      const ordersOf = (name: string, tenant: number) =>
        site.database(name).query(`select from orders where organization_id = ${tenant}`)
      await waitFor(
        'the standby',
        async () => (await ordersOf('us2', 20)).length === (await ordersOf('eu', 20)).length,
        SLOWLY,
      )
      await ledger.expectWholeLedger('us2')
      expect(await ordersOf('eu', 42)).toEqual([])
      expect(await site.database('us2').query('select from members join users on id = user_id')).toHaveLength(2)
      expect(ledger.unexpected).toEqual([])
    })
  },
)
