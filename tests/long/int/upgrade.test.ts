import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED, RANGE_CHANGING } from '../../support/command-error.ts'
import { at, BANK, ledgerIds, startBank } from '../../support/postgres-bank.ts'
import type { Bank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { PostgresRegions, RegionsOptions, Site } from '../../support/postgres-regions.ts'
import { previousRelease, whyNoPreviousRelease } from '../../support/previous-release.ts'

const missing = await whyNoPreviousRelease()

/** Agents of the previous release. `us` owns a range for each tenant. */
async function startOld(options: RegionsOptions, tenants = [1, 42]) {
  const home = await previousRelease()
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
        for (const database of databases) await old.install(await database.connect(), file, { keyType: 'bigint' })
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

/** The best standby takes over, and lacks the last transactions of `us`, which stays cut off. */
async function loseOwner(regions: Regions): Promise<void> {
  const { us, sites, bank } = regions
  regions.cutStreams('us', true)
  await bank.wrote(us)
  regions.cutOff('us', true)
  await regions.failOver('us')
  await bank.wrote(sites.filter((site) => site !== us))
}

async function expectExactList(regions: Regions): Promise<void> {
  const lost = await regions.bank.missing()
  expect(lost).not.toEqual([])
  expect(ledgerIds(await regions.lost())).toEqual(lost)
}

describe.skipIf(missing !== '')(`databases of the previous release${missing}`, () => {
  const servers = sharedServers(2)

  it('are upgraded under writes without a new copy, and keep their lost transactions', async () => {
    await using regions = await startOld({ servers })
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
