import { expect, it } from 'vitest'
import {
  BASE_PORT_MAX,
  ETCD_MEMBERS_MAX,
  LAB_PORTS,
  labPortBase,
  NODES_MAX,
  PORTS_PER_REGION,
  refuseOverlaps,
  regionPorts,
  SERVERS_MAX,
  SLOTS_MAX,
} from './ports.ts'

const everyPort = (basePort: number, slot: number): number[] => {
  const ports = regionPorts(basePort, slot)
  const counted = (count: number, of: (n: number) => number) => Array.from({ length: count }, (_, i) => of(i + 1))
  return [
    ports.globalClient,
    ports.globalPeer,
    ports.natsClient,
    ports.natsGateway,
    ports.natsMonitor,
    ports.natsCluster,
    ...counted(ETCD_MEMBERS_MAX, (n) => ports.memberClient(n)),
    ...counted(ETCD_MEMBERS_MAX, (n) => ports.memberPeer(n)),
    ...counted(SERVERS_MAX, (n) => ports.server(n)),
    ...counted(SERVERS_MAX, (n) => ports.http(n)),
    ...counted(SERVERS_MAX, (n) => ports.metrics(n)),
    ...counted(NODES_MAX, (n) => ports.node(n)),
    ...counted(NODES_MAX, (n) => ports.nodeMetrics(n)),
  ]
}

it('the port plan has a port for every listener of the largest world, and none twice', () => {
  const all = Array.from({ length: SLOTS_MAX }, (_, slot) => everyPort(24_000, slot)).flat()
  expect(new Set(all).size).toBe(all.length)
  const inLab = (port: number) => port >= labPortBase(24_000) && port < labPortBase(24_000) + LAB_PORTS
  expect(all.filter(inLab)).toEqual([])
})

it('the ports of a region are in its own block, and all ports are valid', () => {
  // The HTTP API and the monitoring of nodes are 3000 above.
  for (const port of everyPort(24_000, 3)) expect([243, 273]).toContain(Math.floor(port / PORTS_PER_REGION))
  expect(Math.max(...everyPort(BASE_PORT_MAX, SLOTS_MAX - 1))).toBeLessThan(32_768)
})

it('the error about a port that is needed twice names both listeners', () => {
  const uses = [
    { host: '127.0.0.1', port: 1, what: 'this' },
    { host: '0.0.0.0', port: 1, what: 'that' },
  ]
  expect(() => refuseOverlaps(uses)).toThrow('port 1 is needed twice: this; that')
})
