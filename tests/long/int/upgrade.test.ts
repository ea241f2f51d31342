import { join } from 'node:path'
import { uninstall } from '@meridian/postgres'
import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED, RANGE_CHANGING } from '../../support/command-error.ts'
import { at, BANK, ledgerIds, startBank } from '../../support/postgres-bank.ts'
import type { Bank } from '../../support/postgres-bank.ts'
import { nodeOf, sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { PostgresRegions, RegionsOptions, Site } from '../../support/postgres-regions.ts'
import { previousRelease, RELEASE_0_4, RELEASE_0_5, whyNoPreviousRelease } from '../../support/previous-release.ts'

const missing = await whyNoPreviousRelease(RELEASE_0_4)

/** Agents of an earlier release. `us` owns a range for each tenant. */
async function startOld(options: RegionsOptions, tenants = [1, 42], release = previousRelease(RELEASE_0_4)) {
  const home = await release
  const old = await import(join(home, 'packages/postgres/src/index.ts'))
  const { RELEASE } = await import(join(home, 'packages/topology/src/index.ts'))
  const file = old.tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: BANK.tables })
  await using stack = new AsyncDisposableStack()
  const regions = stack.use(
    await startPostgresRegions({
      ...options,
      schema: BANK.schema,
      release: RELEASE,
      firstAgent: old.PostgresAgent,
      async prepare(databases) {
        for (const database of databases) {
          await old.install(await database.connect(), file, { keyType: 'bigint' })
          const admin = await database.connect('postgres')
          await admin.query(`grant alter system on parameter synchronous_standby_names to meridian;
            grant execute on function pg_reload_conf to meridian`)
        }
      },
    }),
  )
  await regions.open()
  const bank = stack.use(await startBank(regions, tenants))
  await regions.settled()
  for (const tenant of tenants.slice(1)) {
    await regions.command(`shard split ${at(tenant)}`)
    await regions.until('the split', () => regions.command(`range split ${at(tenant)}`), RANGE_CHANGING)
    await regions.settled()
  }
  const owned = stack.move()
  return { ...regions, bank, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

type Regions = PostgresRegions & { readonly bank: Bank }

const urlsOf = (sites: readonly Site[]): string => sites.map(({ database }) => database.url()).join(' ')

const install = ({ command }: Regions, sites: readonly Site[]): Promise<string> =>
  command(`postgres install ${urlsOf(sites)}`)

async function restart({ until }: Regions, site: Site): Promise<void> {
  await site.stopAgent()
  await site.startAgent()
  await until(`${site.name} has its shards`, () => site.agent.status().isReady && site.positions().length > 0)
}

async function upgradeStopped(regions: Regions, meanwhile: () => unknown): Promise<void> {
  for (const site of regions.sites) await site.stopAgent()
  await meanwhile()
  await install(regions, regions.sites)
  for (const site of regions.sites) await site.startAgent()
}

/** Until no stream, slot or publication of a term is left. */
async function finished({ until, sites }: Regions): Promise<void> {
  const left = `select from meridian.mark where shard <> '' union all
    select from meridian.stream where document ->> 'kind' <> 'steady' union all
    select from pg_publication_rel where prrelid = 'meridian.mark'::regclass`
  for (const site of sites) await until(`${site.name} is upgraded`, async () => (await site.sql(left)).length === 0)
}

/** The best standby takes over, and lacks the last transactions of `us`, which stays cut off. Old servers do not allow `--to`. */
async function loseOwner(regions: Regions): Promise<void> {
  const { us, sites, bank } = regions
  regions.cutStreams('us', true)
  await bank.wrote(us)
  regions.cutOff('us', true)
  await regions.failOver('us')
  await bank.wrote(sites.filter((site) => site !== us))
}

/** As an agent of 0.4.0 does once a minute. */
const advanceSpare = (site: Site): Promise<unknown> =>
  site.sql(`select pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) from pg_replication_slots
    where database = current_database() and slot_name like 'meridian_spare%'`)

async function expectExactList(regions: Regions): Promise<void> {
  const lost = await regions.bank.missing()
  expect(lost).not.toEqual([])
  expect(ledgerIds(await regions.lost())).toEqual(lost)
}

async function statesOf(site: Site): Promise<string> {
  const copies = await site.sql(`select document ->> 'state' as state from meridian.copy order by start_key`)
  return copies.map(({ state }) => state).join(' ')
}

describe.skipIf(missing !== '')(`databases of 0.4.0${missing}`, () => {
  const servers = sharedServers(3)
  const two = (): RegionsOptions => ({ servers: servers.slice(0, 2) })

  it('are upgraded under writes, and keep their standbys and their lost transactions', async () => {
    await using regions = await startOld({ servers })
    const { us, eu, sites, bank, command } = regions
    await loseOwner(regions)
    regions.cutOff('us', false)
    await regions.settled()
    await command('region return us')
    await regions.until('the transfer', () => command(`range transfer ${at(42)} --to eu`), MOVE_ABORTED)
    await regions.settled()
    const copies = sites.map((site) => site.count('copy-rows'))
    const replicates = async (): Promise<void> => {
      await bank.wrote(us, 3, [1])
      await bank.wrote(eu, 3, [42])
      await regions.settled()
      const ids = [...bank.acknowledged.keys()].slice(-4)
      const count = async (site: Site) => (await site.sql('select from ledger where id = any($1)', [ids])).length
      for (const site of sites) await regions.until('rows arrive', async () => (await count(site)) === ids.length)
    }

    await install(regions, [us])
    await replicates()
    await install(regions, sites)
    for (const site of sites) {
      await command(`postgres check ${urlsOf(sites)}`)
      expect(await regions.differences()).toEqual([])
      await restart(regions, site)
      await replicates()
    }
    await finished(regions)
    await regions.until('the transfer', () => command(`range transfer ${at(1)} --to eu`), MOVE_ABORTED)
    await bank.wrote(eu)
    await expectExactList(regions)
    expect(sites.map((site) => site.count('copy-rows'))).toEqual(copies)
  })

  it.each([
    ['owner', 'us', 'eu'],
    ['standby', 'eu', 'us'],
  ] as const)(
    'with only the %s upgraded, hold transfers back and list what a takeover loses',
    async (_, early, late) => {
      await using regions = await startOld(two())
      const { us, command, until } = regions
      await install(regions, regions.sites)
      await restart(regions, regions[early])
      await regions.settled()
      await command(`range transfer ${at(42)} --to eu --no-wait --operation early`)
      await until('the transfer waits', async () =>
        (await command('ops show early')).includes(`upgrade the agent of ${late}-pg`),
      )
      await command('ops abort early')
      expect(us.count('freeze-fence')).toBe(0)

      await loseOwner(regions)
      await advanceSpare(us)
      regions.cutOff('us', false)
      await until('us has retired', async () => (await statesOf(us)) === 'retired retired')
      await command('quarantine list', [6])
      await restart(regions, regions[late])
      await expectExactList(regions)
      await finished(regions)
    },
  )

  it('stay synchronous', async () => {
    await using regions = await startOld({
      ...two(),
      agent: (name) => ({
        synchronousStandby: nodeOf(name === 'us' ? 'eu' : 'us'),
        limits: { synchronousWaitMs: 100_000 },
      }),
    })
    const { us, eu, bank, until } = regions
    const awaited = () =>
      until('commits wait', () => eu.positions().filter(({ synchronous }) => synchronous).length === 2)
    await awaited()
    const [writer, late, done] = [await us.connectApp(1), [] as number[], new AbortController()]
    const probes = (async () => {
      for (let id = 1; !done.signal.aborted; id++) {
        const row = [id % 2 === 0 ? 2 : 43, id]
        const isWritten = await writer.query('insert into accounts values ($1, $2, 0)', row).catch(() => false)
        if (isWritten && (await eu.sql('select from accounts where tenant = $1 and id = $2', row)).length === 0)
          late.push(id)
      }
    })()
    using _ = { [Symbol.dispose]: () => done.abort() }
    await install(regions, regions.sites)
    for (const site of regions.sites) {
      await restart(regions, site)
      await bank.wrote(us)
      await awaited()
    }
    await finished(regions)
    await bank.wrote(us)
    await awaited()
    done.abort()
    await probes
    expect(late).toEqual([])
    expect(regions.log.filter((line) => /warn us-pg step done.*synchronize/.test(line))).toEqual([])
    expect(await bank.missing()).toEqual([])
  })

  it('make a list that was owed when they stopped, also across a split that the standby has missed', async () => {
    await using regions = await startOld(two())
    const { us, bank, until } = regions
    regions.cutStreams('us', true)
    await bank.wrote(us)
    await regions.command(`shard split ${at(20)}`)
    await loseOwner(regions)
    regions.cutOff('us', false)
    regions.cutStreams('us', true)
    await until('us has retired', async () => (await statesOf(us)) === 'retired retired retired')
    await upgradeStopped(regions, () => regions.cutStreams('us', false))
    await expectExactList(regions)
    await finished(regions)
  })

  it('open with kept, void, copying and sealed rows', async () => {
    await using regions = await startOld(two(), [1, 42, 77, 99])
    const { us, eu, bank, until, command } = regions
    const [first] = await eu.sql(`select document ->> 'stream' as slot from meridian.copy where start_key = ''`)
    await loseOwner(regions)
    await bank.stop()
    await us.sql('select pg_drop_replication_slot($1)', [first?.['slot']])
    await us.sql(`create function refuse() returns trigger language plpgsql as $$ begin raise 'refused'; end $$;
      create trigger stays before delete on accounts for each row when (old.tenant = 42) execute function refuse();
      create trigger fails before insert on accounts for each row when (new.tenant = 77) execute function refuse();
      alter table accounts enable replica trigger stays, enable replica trigger fails`)
    regions.cutOff('us', false)
    await until('one range follows', async () => (await statesOf(us)) === 'kept void copying following')
    await command(`replication set ${at(99)} --standbys none`)
    await until('it is sealed', async () => (await statesOf(us)) === 'kept void copying sealed')
    const keptRows = () => us.sql('select * from ledger where tenant in (1, 99) order by id')
    const listed = async () => (await regions.lost()).map(({ shardId, id, document }) => ({ shardId, id, document }))
    const [lost, kept] = [await listed(), await keptRows()]

    await upgradeStopped(regions, () => us.sql('drop function refuse cascade'))
    await until('two ranges follow', async () => (await statesOf(us)) === 'kept following following sealed')
    await finished(regions)
    expect([await listed(), await keptRows()]).toEqual([lost, kept])
    await command(`quarantine drop ${lost.find(({ document }) => document.unlisted)?.shardId} --yes`)
    await command(`replication set ${at(99)} --standbys us`)
    await regions.settled()
    expect(await regions.differences()).toEqual([])
  })

  it('are uninstalled in the middle of the upgrade', async () => {
    await using regions = await startOld(two(), [1])
    await install(regions, regions.sites)
    await restart(regions, regions.us)
    await regions.bank.stop()
    for (const site of regions.sites) {
      await site.stopAgent()
      await uninstall(await site.database.connect())
      const left = `select from pg_namespace where nspname = 'meridian' union all select from pg_publication`
      expect(await site.sql(left)).toEqual([])
      // The end of the test expects the schema.
      await site.sql('create schema meridian; create table meridian.agent (node text)')
    }
  })
})

const LATER_RELEASES = [
  ['0.5.0', RELEASE_0_5],
  ['the previous release', undefined],
]

describe.skipIf(missing !== '').each(LATER_RELEASES)(`databases of %s${missing}`, (_name, commit) => {
  const servers = sharedServers(2)

  it('are upgraded under writes without a new copy, and keep their lost transactions', async () => {
    await using regions = await startOld({ servers }, [1, 42], previousRelease(commit))
    const { us, eu, sites, bank, command } = regions
    await loseOwner(regions)
    regions.cutOff('us', false)
    await regions.settled()
    await command('region return us')
    const copies = sites.map((site) => site.count('copy-rows'))

    await install(regions, sites)
    for (const site of sites) {
      await bank.wrote(us)
      await restart(regions, site)
      await regions.settled()
    }
    await regions.until('the transfer', () => command(`range transfer ${at(42)} --to eu`), MOVE_ABORTED)
    await bank.wrote(eu, 3, [42])
    await expectExactList(regions)
    expect(await regions.differences()).toEqual([])
    expect(sites.map((site) => site.count('copy-rows'))).toEqual(copies)
  })
})
