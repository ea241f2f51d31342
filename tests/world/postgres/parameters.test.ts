import { ParameterServiceDefinition } from '@meridian/protocol'
import { connect } from '@meridian/client'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { startApplication } from '../../support/parameter-application.ts'
import { parameterCommands } from '../../support/parameter-commands.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { PostgresRegions } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)
const WAIT = { timeout: 60_000, interval: 100 }
let world: PostgresRegions
beforeAll(async () => void (world = await startPostgresRegions({ servers })))
afterAll(() => world[Symbol.asyncDispose]())

const workMem = (): Promise<unknown[]> =>
  Promise.all(world.sites.map(async (site) => (await (await site.database.session()).query('show work_mem')).rows[0]))

it('rolls out parameters of PostgreSQL, halts at a canary that fails, and goes back', async () => {
  for (const site of world.sites) await (await site.database.connect('postgres')).query('alter role meridian superuser')
  await using shop = await parameterCommands(world, 'pool', 'shop')
  expect(await shop.run('plan', 'values: { work_mem: 8mb }', 6)).toContain(
    'problem at all targets: work_mem: must be a number',
  )
  const first =
    'values: { work_mem: 8MB, max_connections: 150 }\nregions: { eu: { work_mem: 16MB, max_connections: null } }'
  expect(await shop.run('apply', first)).toContain(
    'warning at us-pg: max_connections: takes effect at the next restart',
  )
  expect(await shop.status()).toEqual([
    'eu-pg v1 done work_mem=16MB',
    'us-pg v1 done max_connections=124(pending-restart) work_mem=8MB',
  ])
  expect(await shop.run('apply', first)).toContain('nothing to do')

  // Only `ALTER SYSTEM` itself knows the destinations.
  await shop.run('apply', 'values: { work_mem: 32MB, log_destination: nowhere }', 4, '--first eu')
  expect(await shop.status()).toEqual([
    expect.stringMatching(/^eu-pg v1 failed work_mem=16MB log_destination: invalid value/),
    expect.stringMatching(/^us-pg v1 waiting/),
  ])
  expect(await world.command('parameters rollback shop')).toContain('back at version 1')

  await shop.run('apply', 'values: { work_mem: 32MB }', 0, '--reason sorts')
  expect(await workMem()).toEqual([{ work_mem: '32MB' }, { work_mem: '32MB' }])
  await world.us.sql(`alter role app set work_mem = '1MB'`)
  await expect.poll(() => shop.status(), WAIT).toContain('us-pg v2 done work_mem=32MB(overridden)')
  await world.us.sql('alter role app reset work_mem')

  // An agent that was down catches up.
  await world.eu.stopAgent()
  await world.until('the agent counts as down', async () => (await shop.status()).includes('eu-pg v? absent'))
  expect(await world.command('parameters rollback shop --to 1 --soak 0')).toContain('not reached: eu-pg')
  await world.eu.startAgent()
  await expect.poll(workMem, WAIT).toEqual([{ work_mem: '8MB' }, { work_mem: '16MB' }])
  expect(JSON.parse(await world.command('parameters history shop --json')).versions).toMatchObject([
    { number: 3, state: 'active', restores: 1 },
    { number: 2, state: 'earlier', reason: 'sorts' },
    { number: 1 },
  ])
  expect(await world.command('parameters diff shop 1 2')).toMatch(/work_mem +eu +16MB +32MB/)
  expect(await world.command('parameters show shop 2')).toBe(
    '# version 2, earlier\npool: "shop"\nvalues:\n  work_mem: "32MB"\n',
  )
})

it('lets applications refuse a version, halt it, and go away', async () => {
  await using checkout = await parameterCommands(world, 'application', 'checkout')
  await using a = startApplication('a', { servers: [world.serverOf('us')] })
  await using b = startApplication('b', { servers: [world.serverOf('eu')] })
  await world.until('both have their defaults', () => a.applied().length + b.applied().length === 2)
  await checkout.run('apply', 'values: { poolSize: 20 }\nregions: { eu: { poolSize: 80 } }')
  expect(await checkout.status()).toEqual(['app:b v1 done poolSize=50(differs)', 'app:a v1 done poolSize=20'])
  expect(await checkout.run('apply', 'values: { poolSize: many }', 4)).toContain('poolSize must be a number')

  await checkout.run('apply', 'values: { fault: health }', 4, '--first us')
  expect(await checkout.status()).toContain('app:a v2 failed fault=health too many requests fail')
  await world.command('parameters rollback checkout --to 1')
  await checkout.run('apply', 'values: { fault: apply }', 4, '--first us --auto-rollback')
  const again = { poolSize: '20' }
  await expect.poll(() => a.applied(), WAIT).toEqual([{}, again, { fault: 'health' }, again, again])

  await checkout.run('apply', 'values: { fault: die }', 4, '--first us --patience 2s')
  expect(await world.command('rollout status parameters/checkout', [0, 6])).toMatch(/app:a .*went away/)
  await world.command('parameters rollback checkout')
  expect(b.applied()).toEqual([{}, { poolSize: '80' }])
  await b.end('SIGTERM')
  expect(await checkout.run('apply', 'values: { poolSize: 30 }')).toContain('version 2 is active, at 0 targets')

  await using client = await connect({ servers: [world.serverOf('us')] })
  const late = await client.watchParameters('checkout', { apply: () => {} })
  expect([late.version, late.values]).toEqual([2, { poolSize: '30' }])
  const refusing = { process: 'old', apply: () => {}, check: () => Promise.reject(new Error('too old')) }
  await expect(client.watchParameters('checkout', refusing)).rejects.toThrow('too old')
  await expect(client.watchParameters('checkout', { ...refusing, process: 'a b' })).rejects.toThrow('1 to 64 letters')
})

it('answers a repeated request with its operation, and refuses wrong ones', async () => {
  await using client = await connect({ servers: [world.serverOf('us')] })
  const service = client.calls.of(ParameterServiceDefinition)
  const set = { audience: 'application', values: { a: '1' }, regions: [], clients: [] }
  const flags = { force: false, checkOnly: false, validateOnly: false }
  const request = { name: 'api', set, operation: 'once', policy: undefined, reason: '', requester: '', ...flags }
  expect(await service.applyParameters({ ...request, validateOnly: true })).toMatchObject({
    version: 1,
    changes: [{ to: '1' }],
  })
  await expect(service.getParameters({ name: 'api' })).rejects.toThrow('no parameter set api')
  await service.applyParameters(request)
  await world.command('ops wait once')
  expect(await service.applyParameters(request)).toMatchObject({ version: 1, operation: { phase: 'done' } })
  const next = { ...request, operation: 'other', force: true }
  for (const [wrong, message] of [
    [{ ...request, set: { ...set, values: {} } }, 'was used before'],
    [{ ...next, expectedVersion: 0 }, 'is 1, not 0'],
    [{ ...next, set: { ...set, audience: 'pool' } }, 'cannot change'],
    [{ ...next, name: 'nothing', set: { ...set, audience: 'pool' } }, 'has no node'],
    [{ ...next, set: { ...set, values: { 'a b': '' } } }, 'a key has letters'],
    [{ ...next, set: { ...set, regions: [{ region: 'mars', values: {}, unset: ['a'] }] } }, 'mars'],
  ] as const)
    await expect(service.applyParameters(structuredClone(wrong) as typeof request)).rejects.toThrow(message)
  await service.applyParameters(next)
  const page = await service.listParameterVersions({ name: 'api', pageSize: 1, pageToken: '' })
  const rest = await service.listParameterVersions({ name: 'api', pageSize: 1, pageToken: page.nextPageToken })
  expect([page, rest]).toMatchObject([{ versions: [{ number: 2 }] }, { versions: [{ number: 1 }], nextPageToken: '' }])
})
