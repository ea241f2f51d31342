import { describe, expect, it } from 'vitest'
import { at, startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

describe('a residency rule', () => {
  const servers = sharedServers(2)

  it('is met only when the old owner has neither rows nor lost transactions of the tenant', async () => {
    await using regions = await startPostgresRegions({
      servers,
      agent: () => ({ limits: { deleteAfterMs: 1000, idleMs: 500 } }),
    })
    const { us, eu } = regions
    const report = async () =>
      JSON.parse(await regions.command('residency report --restricted --json', [0, 6])).ranges[0]
    await regions.open()
    await using bank = await startBank(regions, [1, 42])
    await regions.settled()
    await bank.wrote(us)
    for (const site of [us, eu])
      await site.sql('create materialized view tenants as select distinct tenant from accounts')
    regions.cutStreams('us', true)
    await bank.wrote(us)
    regions.cutOff('us', true)
    await regions.failOver('us')
    await bank.wrote(eu)
    await regions.command(`shard split ${at(42)}`)

    const set = `residency set ${at(42)} --regions eu`
    expect(await regions.command(set, [4])).toContain(`meridian replication set ${at(42)} --standbys none`)
    await regions.command(`replication set ${at(42)} --standbys none`)
    await regions.command(set)
    expect(await regions.command(`replication set ${at(42)} --standbys us`, [4])).toContain('RESIDENCY_VIOLATION')
    expect(await report()).toMatchObject({ state: 'unknown', formerRegions: [{ region: 'us' }] })

    regions.cutOff('us', false)
    await regions.until('only the quarantine is left', async () => {
      const forbidden = (await report()).copies.filter((copy) => copy.forbidden)
      return forbidden.map(({ kind }) => kind).join() === 'quarantine'
    })
    expect(await regions.command('residency report', [6])).toContain(`forbidden: quarantine of ${at(42)} in us`)
    await regions.command('quarantine drop 2.0 --yes')
    await regions.until('the rule is met', async () => (await report()).state === 'met')

    // The neighbour is copied anew, and followed, while the tenant takes writes.
    await bank.wrote(eu)
    const newest = [...bank.acknowledged.keys()].slice(-10)
    await regions.until('us follows the neighbour', async () => {
      return (await us.sql('select from ledger where id = any($1)', [newest])).length > 0
    })
    expect(await us.sql('select tenant from ledger union select tenant from accounts')).toEqual([{ tenant: '1' }])
    await regions.until('the agent has refreshed the view', async () => {
      return (await us.sql(`select from pg_matviews where matviewname = 'tenants' and ispopulated`)).length > 0
    })
    expect(await us.sql('table tenants')).toEqual([{ tenant: '1' }])
  })
})
