import { isRunning } from '@meridian/global'
import { TenantServiceDefinition, UsageServiceDefinition } from '@meridian/protocol'
import type { PlaceTenantsRequest, SeenStatement, TenantOrder } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { keyOfText } from '@meridian/topology'
import { expect, test, vi } from 'vitest'
import { addressOf, KEYSPACE as keyspace } from '../cluster/plan.ts'
import { TenantWorld } from './tenant-world.ts'

vi.setConfig({ testTimeout: 300_000 })

const CALL = { timeoutMs: 10_000 }
const LOCK = { text: 'select from jobs for update', need: 'one-owner', why: 'locks rows', calls: 3, agoMs: 0 }
const COUNT = { text: 'select count(*) from jobs', need: 'complete-copy', why: 'reads all', calls: 9, agoMs: 0 }

test('a placement that would break statements of real traffic names them, and needs force', async () => {
  const world = await new TenantWorld(1).open()
  const [a, b, c] = [world.region(0), world.region(1), world.region(2)]
  const channel = (at: number, server = 0) =>
    world.server().pool.channel(addressOf(world.sim.plans[at]?.servers[server] ?? ''))
  const report = (at: number, run: string, statements: SeenStatement[] | undefined) => {
    const seen = statements && { statements, countedMs: 3_600_000 }
    const sent = {
      keyspace,
      proxy: 'p',
      run,
      sequence: 1,
      fromAgoMs: 0,
      toAgoMs: 0,
      rows: [],
      proxies: 1,
      statements: seen,
    }
    return world.finish(clientOf(UsageServiceDefinition, channel(at)).reportUsage(sent, CALL))
  }
  const place = (order: Partial<TenantOrder>, more: Partial<PlaceTenantsRequest> = {}) => {
    const tenants = [{ tenant: 'FR', owner: '', standbys: [], residency: [], line: 0, ...order }]
    const request = {
      operation: world.operation(),
      keyspace,
      tenants,
      validateOnly: false,
      reason: '',
      requester: 'ann',
      ...more,
    }
    return world.finish(clientOf(TenantServiceDefinition, channel(2)).placeTenants(request, CALL))
  }
  await report(0, 'first', [LOCK, COUNT])
  await report(0, 'restarted', [])
  await report(1, 'older', undefined)

  const preview = await place({ owner: b }, { validateOnly: true })
  expect(preview.brokenStatements).toMatchObject([{ text: LOCK.text, region: a, calls: 3 }])
  expect(preview.obstacles).toEqual([expect.stringMatching(/^1 statement that the application has run .* --force$/)])
  expect(preview.warnings.filter((text) => text.includes('statement') || text.includes('refused in'))).toEqual([
    `would be refused in ${a} because ${a} would not own all tenants: ${LOCK.text} [3 calls seen; it locks rows]`,
    `it is unknown which statements without a tenant would break in ${b}: a proxy there does not count them. Upgrade it`,
    expect.stringContaining('for only 60.0 min, so they may have missed rare ones'),
  ])
  await expect(place({ owner: b })).rejects.toThrow(LOCK.text)
  expect(world.server().globalView.jobs.size).toBe(0)

  expect((await place({ owner: b }, { force: true })).brokenStatements).toHaveLength(1)
  await world.until('the move', () => world.server().ownership.lookupLocal(keyspace, keyOfText('FR')).owner === b)
  await world.until('its end', () => ![...world.server().globalView.jobs.values()].some(isRunning))
  // The lock is refused by now, so it prevents nothing more.
  expect(await place({ tenant: 'DE', owner: b }, { validateOnly: true })).toMatchObject({ obstacles: [] })
  await expect(place({ residency: [b, c] })).rejects.toThrow(`${a} would lack the rows of some tenants: ${COUNT.text}`)
  await expect(place({ standbys: [c] })).rejects.toThrow(COUNT.text)

  world.kill(0)
  const blind = await place({ standbys: [c] }, { validateOnly: true })
  expect(blind.warnings).toContainEqual(
    expect.stringContaining(`unknown which statements without a tenant would break in ${a}`),
  )
})
