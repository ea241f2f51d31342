import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { tempDir } from '@meridian/testkit'
import { isMeridianError } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { render } from './render.ts'
import { writeRendered } from './rendered-folder.ts'
import { electionWarnings, firstRegions, regionOf, warnings } from './topology-checks.ts'
import { loadDeployedTopology, loadTopology, parseTopology } from './topology-file.ts'
import type { Topology } from './topology.ts'

const COMMITTED = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))

const region = (id: string, more = '') =>
  `  - {id: ${id}, displayName: ${id}, latitude: 1, longitude: 2, zones: [a, b]${more === '' ? '' : `, ${more}`}}\n`
const world = (...regions: string[]) => `name: w\nwan: wan/aws.yaml\nregions:\n${regions.join('')}`
const THREE = world(region('a'), region('b'), region('c'))

function problems(text: string): string[] {
  try {
    parseTopology(text, 't.yaml')
    return []
  } catch (error) {
    if (!isMeridianError(error, 'CONFIG_INVALID')) throw error
    return error.message.split('\n')
  }
}

describe('a topology file', () => {
  it('needs only ids and zones', () => {
    const bare = world(...['a', 'b', 'c'].map((id) => `  - {id: ${id}, zones: [z]}\n`))
    const topology = parseTopology(bare, 't.yaml')
    expect(topology.regions[0]?.displayName).toBe('a')
    expect(topology.regions[0]).not.toHaveProperty('latitude')
    expect(problems(bare.replace('id: a', 'id: a, latitude: 1'))).toEqual([
      't.yaml:4:5 regions[0]: set both latitude and longitude, or neither',
    ])
    expect(topology.regions.map((each) => [each.id, each.slot, each.nodes, each.address])).toEqual([
      ['a', 0, 3, '127.0.0.1'],
      ['b', 1, 3, '127.0.0.1'],
      ['c', 2, 3, '127.0.0.1'],
    ])
    expect(topology).toMatchObject({ basePort: 24_000, timing: { nodeLeaseMs: 6000 }, moratorium: false })
    expect(topology.etcd.global).toMatchObject({ heartbeatMs: 200, electionMs: 2000 })
  })

  it('sets the place of the leader of G; the default is the region with the lowest mean cost', () => {
    expect(parseTopology(THREE, 't.yaml').leader).toEqual({
      objective: { kind: 'mean' },
      hysteresisShare: 0.1,
      hysteresisMs: 5,
      holdMs: 30_000,
      cooldownMs: 300_000,
    })
    const fixed = parseTopology(`${THREE}leader: {objective: fixed, region: c, hold: 1m}\n`, 't.yaml')
    expect(fixed.leader).toMatchObject({ objective: { kind: 'fixed', region: 'c' }, holdMs: 60_000 })
    expect(() =>
      firstRegions(
        parseTopology(
          world(...['a', 'b', 'c', 'd', 'e'].map((id) => region(id))) + 'leader: {objective: fixed, region: e}\n',
          't.yaml',
        ),
        3,
      ),
    ).toThrow('e has no voter of the global tier')
  })

  it.each(['', 'timing: {regionLease: 8s}\n', 'timing: {regionLease: 30s, regionRenew: 10s}\n'])(
    'accepts a moratorium if the region lease is long enough to ask all regions: %s',
    (timing) => {
      expect(parseTopology(`${THREE}${timing}moratorium: true\n`, 't.yaml').moratorium).toBe(true)
    },
  )

  it.each<[string, string, string[]]>([
    ['text that is not YAML', 'name: [', ['t.yaml:1:8']],
    ['a key twice', 'name: w\nname: v\n', ['t.yaml:2:1 Map keys must be unique']],
    ['an empty file', '# soon\n', ['t.yaml:1:1 the file is empty']],
    ['a list', '- 1\n', ['t.yaml:1:1 must be of type object, not array']],
    [
      'a duration without a unit',
      `${THREE}timing: {regionLease: 9}\n`,
      ['t.yaml:7:23 timing.regionLease: "9" is not a duration such as 9s'],
    ],
    ['an unknown key', `${THREE}basePorts: 1\n`, ['t.yaml:7:1 basePorts: unknown key']],
    [
      'an unknown key of a region',
      world(region('a', 'zone: x'), region('b'), region('c')),
      ['t.yaml:4:71 regions[0].zone: unknown key'],
    ],
    ['a missing key', THREE.replace('id: a, ', ''), ['t.yaml:4:5 regions[0].id: missing']],
    [
      'a malformed id',
      world(region('a'), region('B'), region('c')),
      ['t.yaml:5:10 regions[1].id: "B" is no region id'],
    ],
    [
      'an id twice',
      world(region('a'), region('b'), region('a')),
      ['t.yaml:6:10 regions[2].id: id "a" is also used by regions[0]'],
    ],
    ['an unknown objective', `${THREE}leader: {objective: median}\n`, ['t.yaml:7:21 leader.objective: must be mean']],
    [
      'a fixed objective without a region',
      `${THREE}leader: {objective: fixed}\n`,
      ['t.yaml:7:21 leader.objective: fixed'],
    ],
    [
      'a region without a fixed objective',
      `${THREE}leader: {objective: worst, region: a}\n`,
      ['t.yaml:7:36 leader.region: only with'],
    ],
    [
      'a leader in a region without a voter',
      world(region('a'), region('b'), region('c'), region('d', 'voter: false')) +
        'leader: {objective: fixed, region: d}\n',
      ['t.yaml:8:36 leader.region: d has no voter of the global tier', 'in: a, b, c'],
    ],
    [
      'a leader that would move too often',
      `${THREE}leader:\n  hold: 1s\n  cooldown: 500ms\n`,
      ['t.yaml:8:9 leader.hold: 1s is', 't.yaml:9:13 leader.cooldown: 500ms is'],
    ],
    ['no hysteresis', `${THREE}leader: {hysteresisShare: 0}\n`, ['t.yaml:7:27 leader.hysteresisShare: Too small']],
    [
      'a cooldown of days',
      `${THREE}leader: {cooldown: 48h}\n`,
      ['t.yaml:7:20 leader.cooldown: 48h is longer than the maximum of 24h'],
    ],
    ['a slot twice', world(region('a'), region('b'), region('c', 'slot: 1')), ['t.yaml:6:', 'regions[2].slot']],
    [
      'a zone twice',
      world(region('a'), region('b'), region('c').replace('[a, b]', '[a, a]')),
      ['regions[2].zones[1]: zone "a" is listed twice'],
    ],
    [
      'two voters',
      world(region('a'), region('b')),
      ['t.yaml:4:3 regions: 2 voters of the global tier', 'witness: true'],
    ],
    ['no voter', world(region('a', 'voter: false')), ['no region has a voter of the global tier']],
    ['four voters', world(...['a', 'b', 'c', 'd'].map((id) => region(id))), ['survive no more losses than 3']],
    [
      'only witness regions',
      world(...['a', 'b', 'c'].map((id) => region(id, 'witness: true'))),
      ['at least one region must hold data'],
    ],
    [
      'a wildcard as address',
      world(region('a', 'address: 0.0.0.0'), region('b'), region('c')),
      ['use it only for "listen"'],
    ],
    ['an address with a port', world(region('a', 'address: "h:1"'), region('b'), region('c')), ['without a port']],
    [
      'an invalid address',
      world(region('a', 'address: 10.0.0.256'), region('b'), region('c')),
      ['is not a host name or IP'],
    ],
    [
      'a host name as listen address',
      world(region('a', 'listen: localhost'), region('b'), region('c')),
      ['is not a valid IP address to listen on'],
    ],
    ['two members of E', world(region('a', 'etcdMembers: 2'), region('b'), region('c')), ['must be 1, 3 or 5']],
    ['a duration without a unit', `${THREE}timing: {nodeLease: 6}\n`, ['t.yaml:7:21 timing.nodeLease:']],
    [
      'a lease that ends after one lost renewal',
      `${THREE}timing: {regionRenew: 5s}\n`,
      ['t.yaml:7:23 timing.regionRenew: 5s is more than half'],
    ],
    [
      'an election timeout that is too short',
      `${THREE}etcd: {global: {election: 900ms}}\n`,
      ['t.yaml:7:27 etcd.global.election: 900ms is less than 5'],
    ],
    [
      'a moratorium with a lease that is too short',
      `${THREE}timing: {regionLease: 7990ms}\nmoratorium: true\n`,
      ['t.yaml:8:13 moratorium: the region lease of 7990ms, renewed every 2s', 'must be at least 8s'],
    ],
    [
      'a moratorium with renewals that are too far apart',
      `${THREE}moratorium: true\ntiming: {regionLease: 25s, regionRenew: 10s}\n`,
      ['t.yaml:7:13 moratorium: the region lease of 25s', 'must be at least 28s'],
    ],
    ['another word for TLS', `${THREE}tls: no\n`, ['t.yaml:7:6 tls: must be insecure, for plain text, or a mapping']],
    ['a moratorium that is neither true nor false', `${THREE}moratorium: yes\n`, ['t.yaml:7:13 moratorium:']],
    ['a path out of the folder', THREE.replace('wan/aws.yaml', '../x.yaml'), ['t.yaml:2:6 wan: must be wan/<file>']],
    ['a name with control characters', THREE.replace('displayName: a', 'displayName: "\\e[2J"'), ['1 to 64 printable']],
    ['a key with control characters', `${THREE}"\\e[2J": 1\n`, ['t.yaml:7:1 ["\\u001b[2J"]: unknown key']],
  ])('refuses %s', (_, text, expected) => {
    const found = problems(text).join('\n')
    for (const part of expected) expect(found).toContain(part)
  })

  it('reports all errors at once, in the order of the file', () => {
    const found = problems(
      world(region('A'), region('b', 'listen: x'), region('b', 'nodes: 0')).replace('name: w', 'name: W'),
    )
    expect(found.map((line) => line.split(' ')[0])).toEqual([
      't.yaml:1:7',
      't.yaml:4:10',
      't.yaml:5:79',
      't.yaml:6:10',
      't.yaml:6:78',
    ])
  })

  it('limits the size that YAML aliases can expand to', () => {
    const bomb = `a: &a [x,x,x,x,x,x,x,x,x]\n${'bcdefg'
      .split('')
      .map((name, i) => `${name}: &${name} [${Array(9).fill(`*${'abcdef'[i]}`).join(',')}]\n`)
      .join('')}`
    expect(problems(bomb)[0]).toMatch(/alias/)
  })
})

describe('the committed topology', async () => {
  const topology = await loadTopology(COMMITTED)

  it('listens on loopback only and has no warnings', () => {
    expect(warnings(topology)).toEqual([])
    expect(topology.regions.map((each) => each.id)).toEqual([
      'us-east',
      'eu-west',
      'ap-southeast',
      'us-west',
      'ap-northeast',
    ])
  })

  it.each([3, 5])('has an election timeout of at least ten round trips to a majority of %i voters', (voters) => {
    const { rttMs } = parse(readFileSync(new URL(topology.wan, `file://${COMMITTED}`), 'utf8')) as {
      rttMs: Record<string, Record<string, number> | undefined>
    }
    expect(electionWarnings(firstRegions(topology, voters), (a, b) => rttMs[a]?.[b] ?? rttMs[b]?.[a])).toEqual([])
  })

  it('can be cut to fewer regions if the number of voters is valid', () => {
    expect(firstRegions(topology, 3).regions).toHaveLength(3)
    expect(() => firstRegions(topology, 4)).toThrow('4 voters')
    expect(() => firstRegions(topology, 6)).toThrow('6 regions of a topology of 5')
    expect(regionOf(topology, 'eu-west').slot).toBe(1)
    expect(() => regionOf(topology, 'mars')).toThrow('no region "mars"; the regions are: us-east, eu-west')
  })
})

it.each([
  ['{}', 200, 2000],
  ['{election: 2400ms}', 200, 2400],
  ['{heartbeat: 450ms}', 450, 2400],
])(
  'the global tier with %s has a heartbeat of %i ms and an election timeout of %i ms',
  (set, heartbeatMs, electionMs) => {
    const { etcd } = parseTopology(`${THREE}etcd: {global: ${set}}\n`, 't.yaml')
    expect(etcd.global).toMatchObject({ heartbeatMs, electionMs })
  },
)

describe('a warning about the election timeout', () => {
  const topology = parseTopology(
    `${world(region('a'), region('b'), region('c'), region('far', 'voter: false'))}etcd: {global: {election: 1s, heartbeat: 100ms}}\n`,
    't.yaml',
  )

  it('appears below ten round trips between voters, and names the value to set', () => {
    const rttMs = (a: string, b: string): number => ([a, b].includes('far') ? 900 : [a, b].includes('c') ? 235.8 : 70)
    expect(electionWarnings(topology, rttMs)).toEqual([
      'etcd.global.election is 1s, less than ten round trips between a and c (235.8 ms): set at least 2400ms, or the global tier loses healthy leaders',
    ])
    expect(electionWarnings(topology, () => 100)).toEqual([])
  })

  it('does not appear for a far pair of voters if each has a majority nearby', () => {
    expect(electionWarnings(topology, (a, b) => (a === 'a' && b === 'c' ? 900 : 100))).toEqual([])
  })

  it('names the round trips that are unknown', () => {
    expect(electionWarnings(topology, (a, b) => (a === 'a' && b === 'b' ? 70 : undefined))).toEqual([
      'wan/aws.yaml has no round trip between a and c, b and c: etcd.global.election cannot be checked against it',
    ])
  })
})

describe('a topology that does not say `tls`', () => {
  const loaded = async (folder: string, text = THREE) => {
    await writeFile(join(folder, 'topology.yaml'), text)
    return loadDeployedTopology(join(folder, 'topology.yaml'), join(folder, 'out'))
  }

  it('has TLS, unless it was rendered without before', async () => {
    await using folder = await tempDir()
    const world = await loaded(folder.path)
    expect(world.tls).toBe('/etc/meridian/tls/{process}')
    await writeRendered(join(folder.path, 'out'), render(world))
    expect((await loaded(folder.path)).tls).toBe(world.tls)
    await writeRendered(join(folder.path, 'out'), render({ ...world, tls: undefined }))
    expect((await loaded(folder.path)).tls).toBeUndefined()
    expect((await loaded(folder.path, `${THREE}tls: {}\n`)).tls).toBe(world.tls)
  })
})

describe('a topology without `name` or `wan`', () => {
  const short = (keys: string) => `regions:\n  - { id: a, zones: [z]${keys} }\n`

  it('has the name meridian, and no round trips', () => {
    const topology = parseTopology(short(', address: 10.0.0.1, listen: 0.0.0.0'), 't.yaml')
    expect([topology.name, topology.wan]).toEqual(['meridian', undefined])
    expect(warnings(topology)).toEqual([
      'a has the only voter of the global tier: without it, nothing can be taken over',
    ])
  })

  it.each([
    [short(''), 't.yaml:2:5 regions[0]: say where it runs'],
    [`name: w\n${short('')}`, 'say where it runs'],
    [short(', address: db.example.org'), 'give it "listen"'],
    [`tls: insecure\n${short(', address: 127.0.0.1')}`, 'name: missing: without TLS'],
  ])('never falls back to loopback, or to a name without TLS (%#)', (text, words) => {
    expect(problems(text).join()).toContain(words)
  })

  it('is refused where it was rendered with another name', async () => {
    await using folder = await tempDir()
    const [text, file] = [short(', address: 127.0.0.1'), join(folder.path, 'topology.yaml')]
    await writeRendered(folder.path, render(parseTopology(`name: shop\n${text}`, file)))
    await writeFile(file, text)
    await expect(loadDeployedTopology(file)).rejects.toThrow('write "name: shop"')
  })
})

describe('the warnings about addresses', () => {
  it('say that a topology with databases and no address is on loopback', () => {
    const text = THREE.replace('id: a,', 'id: a, postgres: [{ pool: shop, url: "postgres://m@db.a/shop" }],')
    expect(warnings(parseTopology(text, 't.yaml')).join()).toContain('all regions are on loopback')
  })

  const placed = (...places: [address: string, listen: string][]): Topology => {
    const topology = parseTopology(`${THREE}tls: insecure\n`, 't.yaml')
    const regions = topology.regions.map((each, i) => {
      const [address, listen] = places[i] ?? ['127.0.0.1', '127.0.0.1']
      return { ...each, address, listen }
    })
    return { ...topology, regions }
  }

  it.each<[string, [string, string][], string[]]>([
    ['loopback', [], []],
    [
      'names of the lab network',
      [
        ['a.wan.test', '127.0.0.1'],
        ['b.wan.test', '127.0.0.1'],
        ['c.wan.test', '127.0.0.1'],
      ],
      [],
    ],
    [
      'an exposed region',
      [['127.0.0.1', '0.0.0.0']],
      ['a listens on 0.0.0.0, which the network can reach, in plain text: anybody there can change everything'],
    ],
    [
      'a region that others cannot dial',
      [
        ['10.0.0.1', '10.0.0.1'],
        ['10.0.0.2', '127.0.0.1'],
      ],
      [
        'a listens on 10.0.0.1, which the network can reach, in plain text: anybody there can change everything',
        'c has the address 127.0.0.1, which a at 10.0.0.1 cannot reach',
        'b has the address 10.0.0.2 but listens only on 127.0.0.1',
      ],
    ],
  ])('with %s are as expected', (_, places, expected) => {
    expect(warnings(placed(...places))).toEqual(expected)
  })
})

describe('the file on disk', () => {
  const named = THREE.replace('displayName: a', 'displayName: São Paulo')
  const load = async (content: Uint8Array | string): Promise<string> => {
    await using folder = await tempDir('topology-')
    const path = join(folder.path, 't.yaml')
    await writeFile(path, content)
    return await loadTopology(path).then(({ regions }) => regions[0]?.displayName ?? '', String)
  }

  it.each<[string, Uint8Array | string, string]>([
    ['a byte order mark', `\uFEFF${named}`, 'São Paulo'],
    ['UTF-16', Buffer.from(`\uFEFF${named}`, 'utf16le'), 'São Paulo'],
    ['Latin-1 in a name', Buffer.from(named, 'latin1'), 't.yaml:4:1 this line is not UTF-8'],
    ['Latin-1 in a comment', Buffer.from(`# São\n${named.replace('ã', 'a')}`, 'latin1'), 't.yaml:1:1 this line is not'],
    ['CR as line end', named.replaceAll('\n', '\r'), 'São Paulo'],
    ['a code fence', `\`\`\`yaml\n${named}\`\`\`\n`, 't.yaml:1:1 a code fence of Markdown'],
    ['a no-break space', named.replace('name: w', 'name:\u00a0w'), 't.yaml:1:6 a no-break space'],
    ['too many bytes', ' '.repeat(2 ** 20 + 1), 't.yaml: cannot be read: it is larger than the limit of 1 MiB'],
    ['90,000 keys', Array.from({ length: 90_000 }, (_, at) => `k${at}: 1\n`).join(''), 'more than 200000 keys, values'],
    ['too many aliases', `a: &a 1\nb: [${'*a,'.repeat(1001)}]`, 'more than 1000 aliases'],
  ])('with %s', async (_, content, expected) => {
    expect(await load(content)).toContain(expected)
  })
})
