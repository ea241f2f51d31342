import { messageOf } from '@meridian/topology'
import { expect, it } from 'vitest'
import { parseProcessConfig, serversOfRegion } from './process-config.ts'
import { render } from './render.ts'
import { warnings } from './topology-checks.ts'
import { parseTopology } from './topology-file.ts'

/** A world whose first region is `a`, with these settings. */
const world = (settings: string) =>
  `name: w\nwan: wan/aws.yaml\nregions:\n  - {id: a, zones: [x, y, z], ${settings}}\n` +
  ['b', 'c'].map((id) => `  - {id: ${id}, zones: [x]}\n`).join('')

const host = (k: number, more = '') => `{name: h${k}, address: 10.0.0.${k}, zone: ${'xyz'[(k - 1) % 3]}${more}}`
const hosts = (count: number) => `hosts: [${Array.from({ length: count }, (_, i) => host(i + 1)).join(', ')}]`
const three = world(hosts(3))

const runs = (settings: string) =>
  parseTopology(world(settings), 't').regions[0]?.hosts.map((each) => each.runs.join(' '))

it.each<[string, string, string[]]>([
  ['three hosts', hosts(3), ['voter etcd server node', 'etcd server node', 'etcd node']],
  ['one more host', hosts(4), ['voter etcd server node', 'etcd server node', 'etcd node', 'node']],
  ['one host', hosts(1), ['voter etcd server node node node']],
  [
    'other numbers',
    `${hosts(3)}, etcdMembers: 1, servers: 3, nodes: 4`,
    ['voter etcd server node node', 'server node', 'server node'],
  ],
  [
    'as the file says',
    `hosts: [${host(1, ', runs: [etcd, voter]')}, ${host(2, ', runs: [server, node, node]')}]`,
    ['etcd voter', 'server node node'],
  ],
])('the processes of a region are spread over its hosts: %s', (_, settings, expected) => {
  expect(runs(settings)).toEqual(expected)
})

it.each<[string, string, string]>([
  ['two members of E on one host', `${hosts(2)}, etcdMembers: 3`, "h1 would run two members of the region's etcd"],
  [
    'two members of E',
    `hosts: [${host(1, ', runs: [voter, etcd, server]')}, ${host(2, ', runs: [etcd, node]')}]`,
    'it must be 1, 3 or 5',
  ],
  ['one host without "runs"', `hosts: [${host(1, ', runs: [voter]')}, ${host(2)}]`, 'say for each host what it "runs"'],
  [
    'both "runs" and numbers',
    `hosts: [${host(1, ', runs: [voter, etcd, server, node]')}], nodes: 3`,
    'nodes: leave it out',
  ],
  ['an unknown word in "runs"', `hosts: [${host(1, ', runs: [nats]')}]`, 'must be voter, etcd, server, node'],
  ['no voter', `hosts: [${host(1, ', runs: [etcd, server, node]')}]`, '0 hosts run "voter"'],
  [
    'one voter too many',
    `hosts: [${host(1, ', runs: [voter, etcd, server, node]')}], voter: false`,
    'no host may run "voter"',
  ],
  ['no node', `hosts: [${host(1, ', runs: [voter, etcd, server]')}]`, 'one "node"'],
  ['an address of the region', `${hosts(3)}, address: 10.0.0.9`, 'regions[0].address: leave it out'],
  ['a witness', `${hosts(1)}, witness: true`, 'a witness runs on one machine'],
  ['the same machine twice', `hosts: [${host(1)}, {name: h2, address: 10.0.0.1, zone: x}]`, 'list each machine once'],
  ['a name twice', `hosts: [${host(1)}, {name: h1, address: 10.0.0.2, zone: x}]`, 'also the name of another host'],
  ['an unknown zone', 'hosts: [{name: h1, address: 10.0.0.1, zone: w}]', 'w is not in zones'],
  ['a name without an address', 'hosts: [{name: h1, address: db1, zone: x}]', 'say with "listen" which IP address'],
  ['a name that is too long', `hosts: [{name: ${'h'.repeat(30)}, address: 10.0.0.1, zone: x}]`, 'longer than 28'],
])('a topology with %s is refused', (_, settings, expected) => {
  expect(complaint(world(settings))).toContain(expected)
})

it('hosts are refused if their processes would have the names of another region', () => {
  const text = world(`hosts: [{name: b, address: 10.0.0.1, zone: x}]`).replace('id: b', 'id: a-b')
  expect(complaint(text)).toContain('its processes would have the names of a/b')
})

const complaint = (text: string): string => {
  try {
    parseTopology(text, 't')
    return ''
  } catch (error) {
    return messageOf(error)
  }
}

it('each host gets its own folder, with the addresses of all hosts', () => {
  const files = render(parseTopology(three, 't'))
  const folders = [...files.keys()].filter((path) => path.startsWith('a/')).map((path) => path.slice(2))
  expect(folders).toEqual([
    ...['etcd-global.env', 'etcd-region-1.env', 'nats.conf', 'meridian.yaml'].map((file) => `h1/${file}`),
    ...['etcd-region-1.env', 'nats.conf', 'meridian.yaml'].map((file) => `h2/${file}`),
    ...['etcd-region-1.env', 'meridian.yaml'].map((file) => `h3/${file}`),
  ])
  const configs = ['h1', 'h2', 'h3'].map((name) => parseProcessConfig(files.get(`a/${name}/meridian.yaml`) ?? '', name))
  expect(configs.flatMap(({ servers }) => servers.map(({ id }) => id))).toEqual(['a-h1-s1', 'a-h2-s1'])
  expect(configs.flatMap(({ nodes }) => nodes.map(({ id, zone }) => `${id} ${zone}`))).toEqual([
    'a-h1-n1 x',
    'a-h2-n1 y',
    'a-h3-n1 z',
  ])
  // The member on the same host is first.
  expect(configs.map(({ regional }) => regional.endpoints.map((url) => url.slice(15, 16)).join(''))).toEqual([
    '123',
    '213',
    '312',
  ])
  for (const config of configs) {
    expect(serversOfRegion(config)).toEqual(['10.0.0.1:24020', '10.0.0.2:24020'])
    expect(config.regional.endpoints).toContain('https://10.0.0.3:24010')
    expect(config.global.endpoints[0]).toBe('https://10.0.0.1:24000')
  }
  expect(files.get('a/h3/etcd-region-1.env')).toContain(
    'a-h1-etcd-1=https://10.0.0.1:24011,a-h2-etcd-1=https://10.0.0.2:24011,a-h3-etcd-1=https://10.0.0.3:24011\n',
  )
  expect(files.get('a/h2/nats.conf')).toContain('routes: ["nats://10.0.0.1:24005"]')
  expect(files.get('b/nats.conf')).toContain('{ name: "a", urls: ["nats://10.0.0.1:24003", "nats://10.0.0.2:24003"] }')
})

it('the files of a host do not change when another host is replaced', () => {
  const files = (text: string) =>
    render(parseTopology(text, 't')).get('a/h2/etcd-region-1.env')?.split('ETCD_INITIAL')[0]
  expect(files(world(`hosts: [${host(4)}, ${host(2)}, ${host(3)}]`))).toBe(files(three))
})

it('there is a warning if the loss of one zone would stop the region', () => {
  const text = world(hosts(3)).replace('zone: y', 'zone: x')
  expect(warnings(parseTopology(text, 't'))).toContain('a stops when x is lost: 2 of its 3 etcd members are there')
})

const nodesWith = (settings: string) =>
  parseProcessConfig(render(parseTopology(world(settings), 't')).get('a/h1/meridian.yaml') ?? '', 'm').nodes

it('the nodes of a host have its labels', () => {
  const labelled = (labels: string) => nodesWith(`hosts: [${host(1, `, labels: {${labels}}`)}]`)
  expect(labelled('rack: r7, room: 2')[0]?.labels).toEqual({ rack: 'r7', room: '2' })
  expect(() => labelled('zone: y')).toThrow('every node has the label zone already')
  expect(() => labelled('Rack: r7')).toThrow('"Rack" is no name of a label')
})

it('the nodes of a region have its budget for copies', () => {
  expect(nodesWith(`${hosts(1)}, copyBudget: {perLink: 2GiB}`)[0]?.copyBudget).toEqual({ perLink: 2 ** 31 })
  expect(() => nodesWith(`${hosts(1)}, copyBudget: {perNode: 5KiB}`)).toThrow('must be at least 1MiB')
})
