import { expect, it } from 'vitest'
import { parseProcessConfig } from './process-config.ts'
import { render } from './render.ts'
import { warnings } from './topology-checks.ts'
import { parseTopology } from './topology-file.ts'

const DATABASE = 'postgres: [{ pool: shop, url: "postgres://agent@db/shop" }]'
const values = (first: string = DATABASE, domain: string = 'a.org') =>
  parseTopology(
    `image: {}
topology:
  regions:
    - { id: a, kubernetes: { domain: ${domain} }, ${first} }
    - { id: b, kubernetes: { domain: b.org }, ${DATABASE} }
    - { id: c, kubernetes: { domain: c.org }, witness: true }`,
    'f',
    { mayBeValues: true },
  )

it('pods call their own region without its load balancers, and proxies share the name that adopt knows', () => {
  const { global, hosts, proxies } = parseProcessConfig(render(values()).get('b/shop-proxy-1/meridian.yaml'), 'f')
  expect(global.endpoints).toEqual(['', '.a.org', '.c.org'].map((domain) => `https://meridian-voter-0${domain}:24000`))
  expect(hosts).toMatchObject({ 'meridian-server-1.b.org': 'meridian-server-1' })
  expect(proxies).toMatchObject([
    { id: 'b-shop-proxy', instance: 'shop-proxy-1', peers: ['meridian-shop-proxy-0:24006'] },
  ])
  expect(warnings(values())).toEqual([])
})

it('refuses what the chart cannot run, with its line in the values', () => {
  expect(() => values(`${DATABASE}, servers: 3`)).toThrow(/^f:4:\d+ topology.regions\[0\].servers: leave it out/)
  expect(() => values('voter: true')).toThrow('runs no reference nodes')
  expect(() => values(DATABASE, 'b.org')).toThrow(/^f:5:.*"b.org" is also used/)
  expect(() => values(DATABASE, '10.0.0.1')).toThrow('must be a DNS domain')
  expect(() => parseTopology('regions: [{ id: a, address: 127.0.0.1 }]', 'f')).toThrow('zones: missing')
})
