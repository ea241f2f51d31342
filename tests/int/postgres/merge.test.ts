import { expect, it, onTestFinished } from 'vitest'
import { RANGE_CHANGING } from '../../support/command-error.ts'
import { ledgerIds, startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import { stepWallClock } from '../../support/steady-clock.ts'

const servers = sharedServers(2)

it('merges ranges and shards without a copy, and keeps the lists of lost transactions that are owed or stored', async () => {
  await using regions = await startPostgresRegions({ servers })
  const { us, eu, until } = regions
  const command = regions.command.bind(regions)
  await regions.open()
  await using bank = await startBank(regions, [1, 15, 25, 35])
  for (const tenant of [10, 20, 30])
    await until('the split', () => command(`shard split shop/${tenant}`), RANGE_CHANGING)
  await regions.settled()
  const copies = eu.count('copy-rows')
  expect(await until('the merge', () => command('shard merge shop/30'), RANGE_CHANGING)).toMatch(
    /^shards \S+ and \S+ -> /,
  )
  await regions.settled()
  await bank.wrote(us)
  expect(eu.count('copy-rows')).toBe(copies)

  regions.cutStreams('us', true)
  await bank.wrote(us)
  await bank.stop()
  regions.cutOff('us', true)
  await regions.failOver('us')
  await regions.settled(0)
  expect(await command('shard merge shop/10 --timeout 60s', [1, 4])).toContain('us has not set up the shards yet')
  for (const start of ['', 10]) await command(`range standbys shop/${start} --set none`)
  await until('the merge of ranges', () => command('range merge shop/10'), RANGE_CHANGING)
  await until('the merge while a list is owed', () => command('shard merge shop/10'), RANGE_CHANGING)
  await command('quarantine list', [6])

  // A region that was powered off sets its clock while it is fenced.
  stepWallClock(1000)
  onTestFinished(() => stepWallClock(-1000))
  regions.cutOff('us', false)
  const listed = async () =>
    (await regions.lost()).flatMap(({ document }) => document.changes.filter(({ table }) => table.includes('ledger')))
  const lost = await listed()
  await command('range standbys shop/ --set us')
  await regions.settled()
  expect(lost.length).toBeGreaterThan(0)
  expect(ledgerIds(await regions.lost()).filter((id) => !bank.unknown.has(id))).toEqual(await bank.missing())
  await until('the merge with stored lists', () => command('shard merge shop/20'), RANGE_CHANGING)
  await regions.settled()
  expect(await listed()).toEqual(lost)
  expect(await regions.differences()).toEqual([])
})
