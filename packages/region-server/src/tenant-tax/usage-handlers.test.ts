import { expect, it } from 'vitest'
import { usageHandlers } from './usage-handlers.ts'

it('proxies that share a certificate report as its instances, and as nobody else', async () => {
  const server = {
    region: 'us',
    wallUs: () => 0n,
    globalView: { ranges: { list: () => [{ pool: 'shop' }] }, regions: new Map([['us', {}]]) },
    nodesOf: () => [{ pool: 'shop', abilities: ['relabel'] }],
  }
  const { reportUsage } = usageHandlers(() => server, 0)
  const report = (proxy: string) =>
    reportUsage(
      { keyspace: 'shop', proxy, run: 'r', sequence: 1, fromAgoMs: 0, toAgoMs: 0, rows: [], proxies: 2 },
      { caller: { name: 'us-shop-proxy' } },
    )
  await expect(report('us-shop-proxy/shop-proxy-1')).resolves.toEqual({})
  await expect(report('eu-shop-proxy/us-shop-proxy')).rejects.toThrow('only for itself')
})
