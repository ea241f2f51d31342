import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { at, BANK, ledgerIds, startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import { previousRelease, whyNoPreviousRelease } from '../../support/previous-release.ts'

const missing = await whyNoPreviousRelease()

describe.skipIf(missing !== '')(`databases of the previous release${missing}`, () => {
  const servers = sharedServers(2)

  it('are upgraded under writes, and keep their streams and their lost transactions', async () => {
    const old = await import(join(await previousRelease(), 'packages/postgres/src/index.ts'))
    const file = old.tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: BANK.tables })
    await using regions = await startPostgresRegions({
      servers,
      schema: BANK.schema,
      firstAgent: old.PostgresAgent,
      async prepare(databases) {
        for (const database of databases) await old.install(await database.connect(), file, { keyType: 'bigint' })
      },
    })
    const { us, eu, sites } = regions
    await regions.open()
    await using bank = await startBank(regions, [1, 42])
    await regions.command(`shard split ${at(42)}`)
    await regions.settled()
    regions.cutStreams('us', true)
    await bank.wrote(us)
    regions.cutOff('us', true)
    await regions.failOver('us')
    await bank.wrote(eu)
    regions.cutOff('us', false)
    await regions.settled()
    await regions.command('region return us')
    await regions.command(`range transfer ${at(42)} --to eu`)
    await regions.settled()
    const copies = sites.map((site) => site.count('copy'))

    await regions.command(`postgres install ${us.database.url()} ${eu.database.url()}`)
    for (const site of sites) {
      await site.stopAgent()
      await site.startAgent()
      await bank.wrote(us, 3, [1])
      await bank.wrote(eu, 3, [42])
      await regions.settled()
    }
    await regions.command(`range transfer ${at(1)} --to eu`)
    await bank.wrote(eu)
    const lost = await bank.missing()
    expect(lost).not.toEqual([])
    expect(ledgerIds(await regions.lost())).toEqual(lost)
    expect(sites.map((site) => site.count('copy'))).toEqual(copies)
  })
})
