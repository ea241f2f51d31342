import type { ReportUsageRequest } from '@meridian/protocol'
import { usageOf } from '@meridian/tax'
import { keyOfTenant, keyspaceName, MeridianError } from '@meridian/topology'
import { Registry } from 'prom-client'
import { expect, it } from 'vitest'
import { countUsage } from './usage-metrics.ts'
import { UsageReporter } from './usage-reporter.ts'

const SEEN = [{ text: 'table a', need: 'complete-copy', why: 'reads a', calls: 1, agoMs: 0, remedies: [] } as const]

function reporting(send: (server: string, report: ReportUsageRequest) => void) {
  const registry = new Registry()
  let nowMs = 0
  const reporter = new UsageReporter({
    region: 'eu',
    proxy: 'p',
    proxies: 1,
    keyspace: { name: keyspaceName('shop'), keyType: 'text' },
    servers: ['a', 'b'],
    send: (...call) => Promise.try(send, ...call),
    onRows: countUsage(registry, registry),
    statements: () => ({ list: () => SEEN, crossings: () => [] }),
    clock: { nowMs: () => nowMs, sleep: () => Promise.resolve() },
  })
  const report = (...tenants: readonly string[]): Promise<void> => {
    for (const tenant of tenants)
      reporter.count(keyOfTenant('text', tenant), 'us', { ...usageOf(), transactions: 1, distanceMs: 70 })
    nowMs += 2000
    return reporter.report()
  }
  return { registry, reporter, report }
}

it('tells a server that comes back what it has missed, up to five minutes', async () => {
  const got: ReportUsageRequest[] = []
  let down = ['a', 'b']
  const { reporter, report } = reporting((server, sent) => {
    if (down.includes(server)) throw new MeridianError('UNAVAILABLE', 'down')
    if (server === 'b') got.push(sent)
  })
  for (let at = 1; at < 200; at++) await report(`é${at}`)
  expect(reporter.failure).toMatchObject({ code: 'UNAVAILABLE' })
  down = ['a']
  await report()
  expect(reporter.failure).toBeUndefined()
  expect(got.map(({ sequence }) => sequence)).toEqual(Array.from({ length: 150 }, (_, at) => 51 + at))
  expect(got[0]).toMatchObject({ fromAgoMs: 300_000, toAgoMs: 298_000, rows: [{ tenant: 'é51', owner: 'us' }] })
  expect(got.at(-1)?.statements).toEqual({ statements: SEEN, crossings: { statements: [] }, countedMs: 400_000 })
})

it('names 20 tenants in its metrics, as text, for a minute', async () => {
  const { registry, report } = reporting(() => {})
  const named = async () => (await registry.metrics()).match(/^.*tenant_lost_seconds\{.*/gm) ?? []
  const odd = 'a"} 1\nb\\'
  await report(odd, odd, ...Array.from({ length: 5000 }, (_, at) => `0${at}`))
  expect(await named()).toHaveLength(20)
  expect((await named())[0]).toBe(String.raw`meridian_postgres_proxy_tenant_lost_seconds{tenant="a\"} 1\nb\\"} 0.14`)
  expect(await registry.metrics()).toContain('meridian_postgres_proxy_transactions_total{owner="us"} 5002')
  for (let at = 0; at < 30; at++) await report()
  expect(await named()).toEqual([])
})
