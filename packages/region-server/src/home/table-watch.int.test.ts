import { silentLogger, systemClock } from '@meridian/loop'
import { TenantRowsServiceDefinition } from '@meridian/protocol'
import { ChannelPool, implement, serve } from '@meridian/rpc'
import { waitFor } from '@meridian/testkit'
import { MeridianError } from '@meridian/topology'
import { expect, onTestFinished, test } from 'vitest'
import { TableWatch } from './table-watch.ts'

test('names a database without a connection slot, although its agent counts as down', async () => {
  const refusal = new MeridianError('UNAVAILABLE', 'no session', { details: { reason: 'too-many-connections' } })
  const methods = Object.keys(TenantRowsServiceDefinition.methods).map((name) => [name, () => Promise.reject(refusal)])
  const services = [implement(TenantRowsServiceDefinition, Object.fromEntries(methods))]
  await using agent = await serve({ listen: '127.0.0.1:0', log: silentLogger, services })
  await using pool = new ChannelPool({})
  const range = { keyspace: 'shop', pool: 'shop' }
  const nodes = [{ pool: 'shop', abilities: ['relabel'], status: 'down', address: agent.address }]
  const ranges = { keyspaces: () => ['shop'], get: () => range, list: () => [range] }
  const globalView = { ranges, regions: new Map([['us', {}]]) }
  const watch = new TableWatch({ clock: systemClock, wallMs: () => 0, globalView, pool, nodesOf: () => nodes } as never)
  const stop = new AbortController()
  onTestFinished(() => stop.abort())
  await Promise.race([watch.run(stop.signal), waitFor('a finding', () => watch.findings.length > 0)])
  expect(watch.findings).toEqual([
    { kind: 'connections-full', text: expect.stringMatching(/^shop in us: .*max_connections/) },
  ])
})
