import { describe, expect, it } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { withProxyTls } from './certs/proxy-settings.ts'
import { wantedCertificates } from './certs/wanted.ts'
import { renderDeployment } from './formats/deployment.ts'
import { refuseOverlaps } from './ports.ts'
import { parseProcessConfig } from './process-config.ts'
import { folderPortUses, parseRegionFolder, tlsProcesses } from './region-folder.ts'
import { render } from './render.ts'
import { regionPortUses } from './render/layout.ts'
import { parseTopology } from './topology-file.ts'

const HOSTS = [1, 2, 3].map((n) => `{ name: h${n}, address: 10.0.0.${n}, zone: a }`).join(', ')
const file = (us: string): string => `name: w
wan: wan/x.csv
regions:
  - { id: us, zones: [a], hosts: [${HOSTS}], ${us} }
  - id: eu
    zones: [a]
    address: 10.0.1.1
    listen: 10.0.1.1
    nodes: 1
    postgres: [{ pool: shop, url: "postgres://m@db.eu:6432/shop?password_file=/etc/meridian/postgres/shop/p" }]
  - { id: ap, zones: [a], address: 10.0.2.1, listen: 10.0.2.1, witness: true }
`
const database = (more = '', url = 'postgres://m@db1.us,db2.us/shop'): string =>
  `postgres: [{ pool: shop, url: "${url}", ${more} }]`
const topology = parseTopology(
  file(database('agent: h3, synchronousStandby: eu, slotBytesMax: 1GiB, proxy: { hold: 5s }')),
  't.yaml',
)

describe('databases in the topology', () => {
  it('give a region one agent, a proxy beside each server, and no reference node unless it asks', () => {
    const files = render(topology)
    const [h1, h2, h3, eu] = ['us/h1', 'us/h2', 'us/h3', 'eu'].map((folder) =>
      parseProcessConfig(files.get(`${folder}/meridian.yaml`) ?? '', folder),
    )
    expect([h1, h2, h3, eu].map((each) => [each?.nodes.length, each?.agents?.length, each?.proxies?.length])).toEqual([
      [0, 0, 1],
      [0, 0, 1],
      [0, 1, 0],
      [1, 1, 1],
    ])
    expect(h3?.agents).toEqual([
      {
        id: 'us-shop-agent',
        zone: 'a',
        listen: '10.0.0.3:24036',
        advertise: '10.0.0.3:24036',
        metrics: '127.0.0.1:27036',
        pool: 'shop',
        url: 'postgres://m@db1.us,db2.us/shop?password_file=/etc/meridian/postgres/shop/password',
        clientAddress: 'db1.us:5432',
        peers: { 'eu-shop-agent': 'postgres://m@db.eu:6432/shop?password_file=/etc/meridian/postgres/shop/p' },
        synchronousStandby: 'eu-shop-agent',
        slotBytesMax: 2 ** 30,
      },
    ])
    expect(h2?.proxies).toMatchObject([
      { id: 'us-h2-shop-proxy', listen: '10.0.0.2:24006', peers: ['10.0.0.1:24006'], holdMs: 5000 },
    ])
    refuseOverlaps(topology.regions.slice(1).flatMap((region) => regionPortUses(topology, region)))
  })

  it('have certificates, and are rendered with the folder of their password', () => {
    const ours = wantedCertificates(topology).filter(({ region, work }) => region === 'eu' && work !== undefined)
    expect(ours.map(({ name, role }) => `${name} ${role}`)).toEqual(['eu-shop-agent node', 'eu-shop-proxy client'])
    expect(renderDeployment(topology, 'systemd').get('us/h3/meridian-us-shop-agent.service')).toContain(
      '--v8-pool-size=0 /usr/lib/meridian/program/dist/main.mjs postgres agent --config /etc/meridian/us/h3/meridian.yaml --id us-shop-agent --data ',
    )
    const { services } = parse(renderDeployment(topology, 'compose').get('eu/compose.yaml') ?? '')
    const mount = '/etc/meridian/postgres/shop:/etc/meridian/postgres/shop:ro'
    const mounting = Object.keys(services).filter((name) => services[name].volumes.includes(mount))
    expect(mounting).toEqual(['eu-shop-agent', 'eu-shop-proxy'])
    const kustomize = renderDeployment(topology, 'kustomize')
    const objects = (path: string) => parseAllDocuments(kustomize.get(path) ?? '').map((each) => each.toJS())
    const pod = objects('us/h1/processes.yaml').find(({ metadata }) => metadata.name === 'us-h1-shop-proxy').spec
      .template
    expect(pod.spec.volumes).toContainEqual({ name: 'postgres', secret: { secretName: 'meridian-postgres-shop' } })
    const budget = objects('disruption-budgets.yaml').find(
      ({ metadata }) => metadata.name === 'meridian-us-postgres-proxy',
    )
    expect(budget.spec.maxUnavailable).toBe(1)
    expect(pod.metadata.labels).toMatchObject(budget.spec.selector.matchLabels)
  })

  it('may have a waiting agent, and hosts that run only an agent or a proxy', () => {
    const hosts = ['[voter, etcd, server]', '[]', '[]']
    const text = file(database('agent: [h1, h2], proxies: [h3]')).replace(
      /zone: a }/g,
      () => `zone: a, runs: ${hosts.shift()} }`,
    )
    const spread = parseTopology(text, 't.yaml')
    const files = render(spread)
    const configs = ['h1', 'h2', 'h3'].map((host) =>
      parseProcessConfig(files.get(`us/${host}/meridian.yaml`) ?? '', host),
    )
    expect(configs.map(({ agents = [] }) => agents.map(({ id, advertise }) => `${id} ${advertise}`))).toEqual([
      ['us-shop-agent 10.0.0.1:24036'],
      ['us-shop-agent 10.0.0.2:24036'],
      [],
    ])
    const units = [...renderDeployment(spread, 'systemd').keys()].filter((path) =>
      /^us\/h[23]\/.*shop.*service$/.test(path),
    )
    expect(units).toEqual(['us/h2/meridian-us-shop-agent.service', 'us/h3/meridian-us-h3-shop-proxy.service'])
    const certificates = wantedCertificates(spread).filter(({ name }) => name === 'us-shop-agent')
    expect(certificates.map(({ machine, hosts: [host] }) => `${machine} ${host}`)).toEqual([
      'us/h1 10.0.0.1',
      'us/h2 10.0.0.2',
    ])
    expect(() => renderDeployment(spread, 'kustomize')).toThrow('cannot run two agents of one database')
  })

  it('may name the files of CloudNativePG, and any file for streams', () => {
    const url = 'postgres://m@db/shop?sslrootcert=/projected/shop/ca.crt&stream_sslrootcert=/srv/x'
    const projected = parseTopology(file(database('', url)), 't.yaml')
    expect(renderDeployment(projected, 'kustomize').get('us/h1/processes.yaml')).toContain('mountPath: /projected/shop')
    expect(() => renderDeployment(projected, 'compose')).toThrow('names /projected/shop/ca.crt')
  })

  it.each([
    database('', 'postgres://m@db/shop?sslmode=verify-ca&sslrootcert=/srv/x'),
    database('proxy: { certificate: /srv/x }'),
  ])('are not rendered for containers with a file that these would lack: %s', (us) => {
    const outside = parseTopology(file(us), 't.yaml')
    for (const format of ['compose', 'kustomize'])
      expect(() => renderDeployment(outside, format)).toThrow('names /srv/x')
    expect(renderDeployment(outside, 'systemd').size).toBeGreaterThan(0)
  })

  it.each([
    ['nodes: 0', 'must be at least 1 in a region without "postgres"'],
    [database('agent: h9'), 'postgres[0].agent: h9 is not in the hosts of us'],
    [database('agent: [h1, h9]'), 'postgres[0].agent: h9 is not in the hosts of us'],
    [database('agent: [h1, h1]'), 'h1 is listed twice'],
    [database('agent: [h1, h2, h3]'), 'postgres[0].agent'],
    [database('proxies: [h1, h9]'), 'postgres[0].proxies: h9 is not in the hosts of us'],
    [database('synchronousStandby: us'), 'us is not another region with a database of node pool shop'],
    [database('}, { pool: shop, url: "postgres://m@h/d"'), 'shop is listed twice'],
    [database().replace('shop', 'a'.repeat(25)), 'is longer than 32 characters'],
    [database('', 'postgres://m:s3cret@db/shop'), 'has a password'],
    [database('', 'postgres://m@db/shop?password=s3cret'), 'has a password'],
    [database('', 'm:s3cret@db'), 'must have the form'],
  ])('refuse %s', (us, message) => {
    expect(() => parseTopology(file(us), 't.yaml')).toThrow(message)
    expect(() => parseTopology(file(us), 't.yaml')).not.toThrow('s3cret')
  })
})

it('the processes of a proxy share its port and its certificate, and each has a port for monitoring', () => {
  const pools = ['a'.repeat(20), 'b', 'c', 'd'].map((pool) => `{ pool: ${pool}, url: "postgres://m@db/${pool}" }`)
  const several = parseTopology(`proxyProcesses: 5\n${file(`postgres: [${pools.join(', ')}]`)}`, 't.yaml')
  const files = [...render(several)].filter(([path]) => path.startsWith('us/h1/'))
  const folder = parseRegionFolder('/h1', new Map(files.map(([path, text]) => [path.slice('us/h1/'.length), text])))
  expect(folder.data?.config.proxies?.filter(({ pool }) => pool === 'b')).toMatchObject([
    { id: 'us-h1-b-proxy', listen: '10.0.0.1:24007', metrics: '127.0.0.1:27007' },
    { id: 'us-h1-b-proxy-2', listen: '10.0.0.1:24007', metrics: '127.0.0.1:27011', instance: 'process-2' },
    { id: 'us-h1-b-proxy-3', listen: '10.0.0.1:24007', metrics: '127.0.0.1:27015', process: { ordinal: 3, of: 5 } },
    { id: 'us-h1-b-proxy-4', listen: '10.0.0.1:24007', metrics: '127.0.0.1:27029' },
    { id: 'us-h1-b-proxy-5', listen: '10.0.0.1:24007', metrics: '127.0.0.1:27033' },
  ])
  refuseOverlaps(folderPortUses(folder))
  refuseOverlaps(several.regions.slice(1).flatMap((region) => regionPortUses(several, region)))
  expect(tlsProcesses(folder).find(({ name }) => name === 'us-h1-b-proxy-2')?.folder).toMatch(/\/us-h1-b-proxy$/)
  expect(wantedCertificates(several)).toEqual(wantedCertificates({ ...several, proxyProcesses: 1 }))
})

it('further names go only into the certificates of their proxies, and none may open etcd', () => {
  const named = (names: string[] | false, text = file(database())) => withProxyTls(text, 'us', 'shop', { names })
  const holders = (text: string) =>
    wantedCertificates(parseTopology(text, 't.yaml')).flatMap(({ name, hosts }) =>
      hosts.includes('db.example') ? name : [],
    )
  expect(holders(named(['db.example']))).toEqual(['us-h1-shop-proxy', 'us-h2-shop-proxy'])
  expect(holders(named(false, named(['db.example'])))).toEqual([])
  expect(() => named(['Clients.etcd.global.w'])).toThrow('is reserved')
  expect(() => named(['*.etcd.global.w'])).toThrow('is not a host name')
})
