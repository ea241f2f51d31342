import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { refusePortMoves } from './port-moves.ts'
import { refuseOverlaps } from './ports.ts'
import { parseProcessConfig } from './process-config.ts'
import { folderPortUses, loadRegionFolder } from './region-folder.ts'
import { render } from './render.ts'
import { regionPortUses } from './render/layout.ts'
import { checkRendered, writeRendered } from './rendered-folder.ts'
import { loadTopology } from './topology-file.ts'
import type { Topology, TopologyRegion } from './topology.ts'

const REGIONS = dirname(fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url)))
const secure = await loadTopology(join(REGIONS, 'topology.yaml'))
const committed = { ...secure, tls: undefined }

const withRegions = (change: (region: TopologyRegion, i: number) => Partial<TopologyRegion>): Topology => ({
  ...committed,
  regions: committed.regions.map((region, i) => ({ ...region, ...change(region, i) })),
})

const fileOf = (files: ReadonlyMap<string, string>, path: string): string => {
  const content = files.get(path)
  if (content === undefined) throw new Error(`no ${path} among ${[...files.keys()].join(', ')}`)
  return content
}

const configOf = (files: ReadonlyMap<string, string>, region: string) =>
  parseProcessConfig(fileOf(files, `${region}/meridian.yaml`), 'm.yaml')

describe('the committed region folders', () => {
  it('are equal to what the topology renders', async () => {
    expect(await checkRendered(REGIONS, render(secure))).toEqual({ missing: [], differing: [], extra: [] })
  })

  it('name the same listeners as the port plan', async () => {
    for (const region of committed.regions) {
      const folder = folderPortUses(await loadRegionFolder(join(REGIONS, region.id)))
      const ports = (uses: readonly { host: string; port: number }[]) =>
        uses.map((use) => `${use.host}:${use.port}`).sort()
      expect(ports(folder)).toEqual(ports(regionPortUses(secure, region)))
    }
  })

  it('are listed in the error about an unknown region', async () => {
    await expect(loadRegionFolder(join(REGIONS, 'mars'))).rejects.toThrow(/mars; there are: .*eu-west, us-east/)
  })

  it('share no port', () => {
    refuseOverlaps(committed.regions.flatMap((region) => regionPortUses(committed, region)))
  })
})

describe('a rendered configuration', () => {
  it('names the certificate of each process with `tls`, and nothing of it without', async () => {
    expect([...render(committed).values()].join('')).not.toMatch(/tls|https/i)
    const files = render({ ...committed, tls: '/tls/{process}' })
    const voter = fileOf(files, 'us-east/etcd-global.env')
    expect(voter).toContain('ETCD_PEER_KEY_FILE=/tls/us-east-etcd-global/tls.key\n')
    expect(voter).toContain('ETCD_PEER_CLIENT_CERT_AUTH=true\n')
    const { global, regional, tls } = configOf(files, 'us-east')
    expect([...global.endpoints, ...regional.endpoints].every((url) => url.startsWith('https://'))).toBe(true)
    expect(tls).toBe('/tls/{process}')
    const nats = fileOf(files, 'us-east/nats.conf')
    expect(nats.match(/cert_file: "\/tls\/us-east-nats\/tls.crt"/g)).toHaveLength(2)
    expect([...files.values()].join('')).not.toContain('http:')
  })

  it('is the same every time, and names the file that it was made from', () => {
    const files = render(committed)
    expect([...render(committed)]).toEqual([...files])
    for (const content of files.values())
      expect(content).toMatch(/^# Rendered from regions\/topology\.yaml by `meridian region render`/)
  })

  it.each([{ kind: 'mean' as const }, { kind: 'fixed' as const, region: 'eu-west' }])(
    'has the same settings for the place of the leader in every region: $kind',
    (objective) => {
      const leader = { objective, hysteresisShare: 0.25, hysteresisMs: 7, holdMs: 45_000, cooldownMs: 600_000 }
      const files = render({ ...committed, leader })
      for (const { id } of committed.regions) expect(configOf(files, id).leader).toEqual(leader)
    },
  )

  it.each([true, false])('has the same setting for the moratorium in every region: %s', (moratorium) => {
    const files = render({ ...committed, moratorium })
    for (const { id } of committed.regions) expect(configOf(files, id).moratorium).toBe(moratorium)
  })

  it('is refused by its loader if the region lease is too short for a moratorium', () => {
    const timing = { ...committed.timing, regionLeaseMs: 6000 }
    const files = render({ ...committed, moratorium: true, timing })
    expect(() => configOf(files, 'eu-west')).toThrow('shared.moratorium: the region lease of 6s, renewed every 2s')
  })

  it.each([30_000, Infinity])('can be read by the loader of the processes; balanced after %d ms', (balanceAfterMs) => {
    const timing = {
      ...committed.timing,
      failoverAfterMs: balanceAfterMs,
      replaceAfterMs: 90_000,
      deleteAfterMs: 60_000,
      balanceAfterMs,
    }
    const config = configOf(render({ ...committed, timing }), 'eu-west')
    expect(config).toMatchObject({ region: 'eu-west', timing, hosts: {} })
    expect(config.global.endpoints).toEqual(
      [100, 0, 200, 300, 400].map((offset) => `http://127.0.0.1:${24_000 + offset}`),
    )
    expect(config.nodes.map((node) => [node.id, node.zone, node.listen])).toEqual([
      ['eu-west-n1', 'eu-west-a', '127.0.0.1:24140'],
      ['eu-west-n2', 'eu-west-b', '127.0.0.1:24141'],
      ['eu-west-n3', 'eu-west-c', '127.0.0.1:24142'],
    ])
    expect(config.regions.map((region) => region.servers)).toEqual(
      [0, 1, 2, 3, 4].map((i) => [`127.0.0.1:${24_020 + 100 * i}`]),
    )
  })

  it('uses the addresses of other regions, and the listen address for its own', () => {
    const files = render(withRegions((region) => ({ address: `${region.id}.wan.test` })))
    const config = configOf(files, 'us-east')
    expect(config.hosts).toEqual({ 'us-east.wan.test': '127.0.0.1' })
    expect(config.global.endpoints.slice(0, 2)).toEqual(['http://127.0.0.1:24000', 'http://eu-west.wan.test:24100'])
    expect(config.servers).toEqual([
      {
        id: 'us-east-s1',
        listen: '127.0.0.1:24020',
        advertise: 'us-east.wan.test:24020',
        metrics: '127.0.0.1:24028',
      },
    ])
    const env = fileOf(files, 'us-east/etcd-global.env')
    // If old revisions were never removed, they would fill the store.
    for (const file of ['etcd-global.env', 'etcd-region-1.env']) {
      expect(fileOf(files, `us-east/${file}`)).toMatch(
        /ETCD_AUTO_COMPACTION_MODE=periodic\nETCD_AUTO_COMPACTION_RETENTION=1h/,
      )
    }
    // A recovery of G reads only the database file of a voter, so no change of a range may wait for a batch.
    expect(env).toContain('ETCD_BACKEND_BATCH_LIMIT=4\n')
    expect(fileOf(files, 'us-east/etcd-region-1.env')).toContain('ETCD_BACKEND_BATCH_INTERVAL=5s')
    expect(env).toContain(
      'ETCD_LISTEN_PEER_URLS=http://127.0.0.1:24001\nETCD_INITIAL_ADVERTISE_PEER_URLS=http://us-east.wan.test:24001\n',
    )
    expect(env).toContain(
      'ETCD_INITIAL_CLUSTER=us-east=http://us-east.wan.test:24001,eu-west=http://eu-west.wan.test:24101,',
    )
  })

  it('uses loopback for its own region if that listens on all addresses', () => {
    const config = configOf(render(withRegions(() => ({ address: '10.0.0.1', listen: '0.0.0.0' }))), 'us-east')
    expect(config.global.endpoints[0]).toBe('http://127.0.0.1:24000')
    expect(config.servers[0]).toMatchObject({ listen: '0.0.0.0:24020', advertise: '10.0.0.1:24020' })
    expect(config.regional.endpoints).toEqual(['http://127.0.0.1:24010'])
  })

  it('has IPv6 addresses in the form that each program can read', () => {
    const files = render(withRegions(() => ({ address: '2001:db8::1', listen: '::' })))
    expect(configOf(files, 'us-east').global.endpoints.slice(0, 2)).toEqual([
      'http://[::1]:24000',
      'http://[2001:db8::1]:24100',
    ])
    expect(fileOf(files, 'us-east/nats.conf')).toContain('listen: "[::]:24002"')
  })

  it('uses only the given addresses for gateways, also those that NATS announces', () => {
    const topology = withRegions((region) => ({ address: `${region.id}.wan.test` }))
    const conf = fileOf(
      render(topology, { gatewayUrl: (source, target) => `nats://127.0.0.1:${source.length}${target.length}` }),
      'us-east/nats.conf',
    )
    expect(conf).toContain('advertise: "127.0.0.1:1"')
    expect(conf.match(/name: "[a-z-]+", urls: \["nats:\/\/127\.0\.0\.1:7\d+"\]/g)).toHaveLength(4)
    expect(conf).not.toMatch(/jetstream/i)
  })

  it('has only a voter of G for a witness region, and no other mention of it', () => {
    const files = render(withRegions((_, i) => ({ witness: i === 4 })))
    expect([...files.keys()].filter((path) => path.startsWith('ap-northeast/'))).toEqual([
      'ap-northeast/etcd-global.env',
    ])
    expect(fileOf(files, 'us-east/nats.conf')).not.toContain('ap-northeast')
    expect(configOf(files, 'us-east').regions).toHaveLength(4)
    expect(configOf(files, 'us-east').global.endpoints).toHaveLength(5)
  })

  it('has the voters of the other regions for a region without a voter', () => {
    const files = render(withRegions((_, i) => ({ voter: i < 3 })))
    expect(files.has('us-west/etcd-global.env')).toBe(false)
    expect(configOf(files, 'us-west').global.endpoints).toEqual(
      [0, 100, 200].map((offset) => `http://127.0.0.1:${24_000 + offset}`),
    )
  })

  it('has names for the members of E, and data folders if requested', () => {
    const files = render(
      withRegions(() => ({ etcdMembers: 3 })),
      { dataRoot: '/var/lib/meridian' },
    )
    expect(fileOf(files, 'us-east/etcd-region-3.env')).toContain('ETCD_DATA_DIR=/var/lib/meridian/us-east-etcd-3\n')
    expect(fileOf(files, 'us-east/etcd-region-1.env')).toContain(
      'ETCD_INITIAL_CLUSTER=us-east-etcd-1=http://127.0.0.1:24011,us-east-etcd-2=http://127.0.0.1:24013,us-east-etcd-3=http://127.0.0.1:24015\n',
    )
    expect(configOf(files, 'us-east').regional.endpoints).toHaveLength(3)
  })
})

describe('a folder of rendered files', () => {
  it('is compared file by file and updated; files that were never rendered are kept', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'meridian-render-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const five = render(committed)
    expect((await writeRendered(folder, five)).written).toHaveLength(five.size)
    writeFileSync(join(folder, 'us-east/nats.conf'), 'changed')
    writeFileSync(join(folder, 'us-west/notes.txt'), 'by a person')
    rmSync(join(folder, 'eu-west/meridian.yaml'))
    const three = new Map([...five].filter(([path]) => !path.startsWith('us-west/')))
    const stale = ['etcd-global.env', 'etcd-region-1.env', 'meridian.yaml', 'nats.conf'].map(
      (file) => `us-west/${file}`,
    )
    expect(await checkRendered(folder, three)).toEqual({
      missing: ['eu-west/meridian.yaml'],
      differing: ['us-east/nats.conf'],
      extra: [...stale, 'us-west/notes.txt'],
    })
    expect((await writeRendered(folder, three)).removed).toEqual(stale)
    expect(await checkRendered(folder, three)).toEqual({ missing: [], differing: [], extra: ['us-west/notes.txt'] })
  })
})

describe('the ports of a region', () => {
  const regions = committed.regions.filter(({ id }) => id !== 'eu-west')
  const rendering = async (world: Topology) => {
    const folder = mkdtempSync(join(tmpdir(), 'meridian-ports-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    await writeRendered(folder, render(committed))
    await refusePortMoves(folder, world, render(world))
  }

  it('do not move because another region was removed from the file', async () => {
    // Slots follow from the order where the file does not name them.
    const moved = rendering({ ...committed, regions: regions.map((region, slot) => ({ ...region, slot })) })
    await expect(moved).rejects.toThrow(/^the ports of ap-southeast would move, .*"slot: 2".*\n.*us-west.*"slot: 3"/)
    await rendering({ ...committed, regions })
  })

  it('move with the base port', async () => {
    await rendering({ ...committed, basePort: 30_050 })
  })
})

describe('a process configuration', () => {
  it.each<[string, (text: string) => string, string]>([
    ['an unknown key', (text) => text.replace('  zones:', '  zonen: 1\n  zones:'), 'local.zonen: unknown key'],
    ['an unknown zone', (text) => text.replace('zone: eu-west-b', 'zone: b'), 'local.nodes[1].zone: b is not in zones'],
    [
      'an id twice',
      (text) => text.replace('id: eu-west-n3', 'id: eu-west-s1'),
      'local.nodes[2].id: eu-west-s1 is used twice',
    ],
    [
      'a region of another world',
      (text) => text.replace('region: eu-west', 'region: mars'),
      'mars is not in shared.regions',
    ],
    [
      'an endpoint without a scheme',
      (text) => text.replace('- http://127.0.0.1:24100', '- 127.0.0.1:24100'),
      'is not a valid http://host:port',
    ],
    [
      'an invalid port',
      (text) => text.replace('listen: 127.0.0.1:24120', 'listen: 127.0.0.1:99999'),
      'is not a valid host:port',
    ],
    [
      'a duration without a unit',
      (text) => text.replace('nodeLease: 6s', 'nodeLease: 6000'),
      'm.yaml:8:16 shared.timing.nodeLease',
    ],
  ])('refuses %s', (_, change, expected) => {
    const text = fileOf(render(committed), 'eu-west/meridian.yaml')
    expect(change(text)).not.toBe(text)
    expect(() => parseProcessConfig(change(text), 'm.yaml')).toThrow(expected)
  })
})
