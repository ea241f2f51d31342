import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { eventsOf } from '@meridian/chaos'
import { HostClient, HostRegion } from '@meridian/chaos/drills'
import { parseTopology } from '@meridian/deploy'
import { initCerts, issueCerts, issueClient } from '@meridian/deploy/certs'
import { BUILT_IN_ROLES } from '@meridian/global'
import { startHosts, tempDir, waitFor, whyNoHosts } from '@meridian/testkit'
import type { Host } from '@meridian/testkit'
import type { Role } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { stringify } from 'yaml'
import { HostUnits } from '../../support/host-units.ts'
import type { Caller, Listener, Questions, Reply } from '../../support/listener-probe.ts'
import type { MainAttacks } from '../../support/main-attacks.ts'
import { THIS_SOURCE } from '../../support/program.ts'
import type { Loot, Theft } from '../../support/stolen-certificate.ts'

const BASE_PORT = 24_000
const TEST_MS_MAX = 400_000
const PREFIX = 'a'
const HOUR_MS = 3_600_000
const PROBE = fileURLToPath(new URL('../../support/listener-probe.ts', import.meta.url))
const STOLEN = fileURLToPath(new URL('../../support/stolen-certificate.ts', import.meta.url))
const MAIN_ATTACKS = fileURLToPath(new URL('../../support/main-attacks.ts', import.meta.url))

/** What docs/internals/attacks.md says that the main attacks get, by the role of the certificate. */
async function documentedOutcomes(): Promise<Record<string, readonly string[]>> {
  const page = await readFile(new URL('../../../docs/internals/attacks.md', import.meta.url), 'utf8')
  const [table = ''] = /^\| stolen certificate .*?(?=\n\n)/ms.exec(page) ?? []
  const rows = table
    .split('\n')
    .slice(2)
    .map((line) =>
      line
        .split('|')
        .slice(1, -1)
        .map((cell) => cell.replaceAll(/[`*]/g, '').trim()),
    )
  return Object.fromEntries(rows.map(([role = '', ...outcomes]) => [role, outcomes]))
}

/** Every listener of a host that runs one process of each kind. */
const listenersOf = ({ name, address: host }: Host): readonly Listener[] =>
  (
    [
      ['global etcd, clients', 'grpc', 0],
      ['global etcd, peers', 'http', 1],
      ['NATS, clients', 'nats', 2],
      ['NATS, gateway', 'nats-server', 3],
      ['NATS, routes', 'nats-server', 5],
      ['regional etcd, clients', 'grpc', 10],
      ['regional etcd, peers', 'http', 11],
      ['server', 'grpc', 20],
      ['server, monitoring', 'http', 28],
      ['node', 'grpc', 40],
      ['node, monitoring', 'http', 3040],
    ] as const
  ).map(([what, kind, offset]) => ({ what: `${name}, ${what}`, kind, host, port: BASE_PORT + offset }))

/** Asks listeners from a host that runs nothing of the region. */
const probeFrom = async (host: Host, questions: Questions): Promise<readonly (readonly Reply[])[]> =>
  JSON.parse(await runOn(host, PROBE, questions))

/** What a program prints that runs on a host, with its order as JSON. */
async function runOn(host: Host, program: string, order: object): Promise<string> {
  const child = host.spawn(process.execPath, [program, JSON.stringify(order)])
  const ended = once(child, 'close')
  const [out, err] = await Promise.all([text(child.stdout), text(child.stderr)])
  await ended
  if (child.exitCode !== 0) throw new Error(err)
  return out
}

const forbidden = await whyNoHosts()

describe.skipIf(forbidden !== '')(`a region of three hosts${forbidden}`, { timeout: TEST_MS_MAX }, () => {
  it('serves only those with a certificate and what their roles allow, and goes on writing when certificates are renewed, when it loses a host, and another one after a new machine with systemd units has replaced the first', async () => {
    await using folder = await tempDir('region-of-hosts-')
    await using hosts = await startHosts(['h1', 'h2', 'h3', 'rest', 'h4'])
    const machines = hosts.list.slice(0, 3)
    const [, , , rest, spare] = hosts.list
    if (rest === undefined || spare === undefined) throw new Error('too few hosts')
    const witness = (id: string) => ({ id, zones: ['w'], witness: true, address: rest.address, listen: rest.address })
    const topology = {
      name: 'three',
      basePort: BASE_PORT,
      wan: 'wan/none.yaml',
      tls: { folder: join(folder.path, 'tls/{process}') },
      regions: [
        {
          id: 'us-east',
          zones: ['a', 'b', 'c'],
          hosts: machines.map(({ name, address }, i) => ({ name, address, metrics: address, zone: 'abc'[i] })),
        },
        witness('eu-west'),
        witness('ap-south'),
      ],
    }
    const file = join(folder.path, 'topology.yaml')
    await writeFile(file, stringify(topology))
    const authorities = join(folder.path, 'authorities')
    const certificate = (name: string) => join(folder.path, 'tls', name)
    const issue = (of: object) => {
      const life = { nowMs: Date.now(), lifeMs: HOUR_MS }
      return issueCerts(authorities, parseTopology(stringify(of), file), undefined, life, (_, name) =>
        certificate(name),
      )
    }
    const world = parseTopology(stringify(topology), file)
    await initCerts(authorities, world, Date.now() - 2 * HOUR_MS)
    await issue(topology)
    const client = (name: string, from: string, agoMs = 0) =>
      issueClient(
        from,
        world,
        { region: 'us-east', name },
        { nowMs: Date.now() - agoMs, lifeMs: HOUR_MS },
        certificate(name),
      )
    await client('admin', authorities)
    const program = { ...THIS_SOURCE, env: { MERIDIAN_TLS: certificate('admin') } }
    const servers = machines.slice(0, 2).map(({ address }) => `${address}:${BASE_PORT + 20}`)
    const nats = machines.slice(0, 2).map(({ address }) => `nats://${address}:${BASE_PORT + 2}`)
    const voter = `https://${machines[0]?.address}:${BASE_PORT}`
    const place = (id: string, host: Host, part?: string) =>
      new HostRegion(
        {
          id,
          part,
          host,
          regionsDir: join(folder.path, 'regions'),
          dataDir: join(folder.path, host.name, id),
          servers,
          nats,
          voter,
        },
        program,
      )
    await using running = new AsyncDisposableStack()
    const all = [
      ...machines.map((host) => place('us-east', host, host.name)),
      place('eu-west', rest),
      place('ap-south', rest),
    ]
    for (const each of all) running.defer(() => each.down())
    const [first, second, third] = all
    if (first === undefined || second === undefined || third === undefined) throw new Error('too few hosts')
    await first.render(file)
    expect(await first.check()).toMatchObject({ certificates: 'ok' })
    await Promise.all(all.map((each) => each.up()))
    for (const line of ['keyspace create k --owner us-east', 'range open k/']) {
      const done = async () => (await second.meridian(...line.split(' '))).code === 0
      const diagnose = async () => (await second.meridian('status')).out
      await waitFor(line, done, { timeoutMs: 60_000, everyMs: 1000, diagnose })
    }
    const options = {
      name: 'writer',
      region: 'us-east',
      servers,
      nats,
      keyspace: 'k',
      prefixes: [PREFIX],
      voters: [],
      tls: certificate('admin'),
    }
    const writer = running.use(new HostClient(rest, THIS_SOURCE, 'write-and-read', options))
    const writtenAfter = (from: number) =>
      eventsOf(writer.events, 'write').find(({ status, t0 }) => status === 'ok' && t0 > from)
    const written = (from: number) =>
      waitFor('a write', () => writtenAfter(from), { timeoutMs: 90_000, giveUp: writer.failed })
    await written(0)

    const begunMs = performance.now()
    const listeners = machines.slice(0, 1).flatMap(listenersOf)
    /** What is served to each caller. */
    const served = async (from: Host, ...callers: readonly Caller[]) =>
      (await probeFrom(from, { listeners, callers })).map((replies) =>
        listeners.flatMap(({ what }, i) => (replies[i]?.served === true ? [what] : [])),
      )
    const foreign = join(folder.path, 'foreign')
    await initCerts(foreign, world, Date.now())
    await client('stranger', foreign)
    await client('late', authorities, 2 * HOUR_MS)
    const open = listeners.map(({ what }) => what).filter((what) => !/etcd|NATS, clients/.test(what))
    const withOpen = (...own: readonly string[]) =>
      listeners.map(({ what }) => what).filter((what) => open.includes(what) || own.some((each) => what.endsWith(each)))
    const of = (process: string) => ({ folder: certificate(process) })
    expect(await served(second.host, of('us-east-h2-n1'), of('us-east-h2-s1'), of('us-east-h2-etcd-1'))).toEqual([
      withOpen(),
      withOpen('global etcd, clients', 'regional etcd, clients', 'NATS, clients'),
      withOpen('regional etcd, clients', 'regional etcd, peers'),
    ])
    await client('bob', authorities)
    expect(await served(rest, of('bob'), of('admin'), of('eu-west-etcd-global'))).toEqual([
      withOpen(),
      withOpen('NATS, clients'),
      withOpen('global etcd, clients', 'global etcd, peers'),
    ])
    const strangers = [of('stranger'), of('late'), { ca: certificate('admin') }, 'plain'] as const
    expect(await served(rest, ...strangers)).toEqual(strangers.map(() => []))

    const [server, node] = [20, 40].map((offset) => `${first.host.address}:${BASE_PORT + offset}`)
    if (server === undefined || node === undefined) throw new Error('no address')
    const routed = JSON.parse((await second.meridian('--json', 'route', 'k/a')).out)
    const told = {
      shardId: routed.shardId,
      token: { generation: `${routed.token.generation}n`, epoch: `${routed.token.epoch}n` },
    }
    // Neither the leader nor the node that is attacked.
    const thief = routed.leader === 'us-east-h2-n1' ? 'us-east-h3-n1' : 'us-east-h2-n1'
    const victim = { nodeId: 'us-east-h1-n1', nodeEpoch: '1n' }
    const thefts: readonly Theft[] = [
      {
        folder: certificate(thief),
        targets: [server, node],
        attacks: [
          { target: server, method: 'NodeService/renewNode', request: victim },
          { target: server, method: 'NodeService/endNodeLife', request: victim },
          { target: server, method: 'NodeService/registerNode', request: victim },
          { target: node, method: 'ReplicaService/append', request: { ...told, from: routed.leader } },
          { target: node, method: 'ReplicaService/append', request: { ...told, from: thief } },
          { target: node, method: 'ReplicaService/seal', request: { ...told, from: thief } },
        ],
      },
      {
        folder: certificate('us-east-h2-s1'),
        targets: [server, node],
        attacks: [{ target: server, method: 'MoratoriumService/standStill', request: { region: 'eu-west' } }],
      },
      { folder: certificate('us-east-h2-nats'), targets: [server, node] },
      { folder: certificate('us-east-h2-etcd-1'), targets: [server, node] },
      { folder: certificate('eu-west-etcd-global'), targets: [server, node] },
    ]
    const stolen: readonly Loot[] = JSON.parse(await runOn(rest, STOLEN, thefts))
    const asked = [
      'ProbeService/probe',
      'SettingsService/getSettings',
      'TopologyService/getTopology',
      'UpgradeService/getUpgrade',
    ]
    const ofNodes = [
      'AccessService/getAccess',
      'ReplicaService/compareLog',
      'ReplicaService/confirmToken',
      'ReplicaService/fetchLog',
      'ReplicaService/fetchMergePiece',
      'ReplicaService/hasEntry',
      'TextService/getTexts',
    ]
    const ofServers = [
      'BackupService/cutTier',
      'BackupService/readTier',
      'EventService/copyEvents',
      'FaultTargetService/applyFault',
      'HoldingService/findCopies',
      'MapService/getSnapshot',
      'NodeQuestionService/askNode',
      'OrderRelayService/changeWatchers',
      'OrderRelayService/relayReports',
      'OrderRelayService/watchRelayedOrders',
      'PayloadService/getPayload',
      'PayloadService/putPayload',
      'ProcessService/endProcess',
      'ProcessService/getProcess',
      'RegionService/confirmSilence',
      'RegionService/probeRegion',
      'RelayService/relay',
      'ReplicaService/absorbShard',
      'ReplicaService/checkMergeSize',
      'ReplicaService/confirmToken',
      'ReplicaService/dropMergedShard',
      'ReplicaService/fetchState',
      'ShardService/getBarriers',
      'ShardService/getLoad',
      'ShardService/getPositions',
      'StatusService/getStatus',
      'SurveyService/surveyRegion',
      'TaxService/explainLeader',
      'TaxService/getRtt',
      'TaxService/getTax',
      'TextService/getTexts',
      'UsageService/readUsage',
    ]
    // A reference node does not know these services, so it cannot forbid them.
    const ofAgents = /^(CommitMode|StopNotice|TakeoverRecord|TenantRows)Service/
    expect(stolen.map(({ possible }) => possible.filter((method) => !ofAgents.test(method)))).toEqual([
      [...asked, ...ofNodes].toSorted(),
      [...asked, ...ofServers].toSorted(),
      asked,
      asked,
      asked,
    ])
    expect(stolen.flatMap(({ answers }) => answers)).toEqual(Array(7).fill('FORBIDDEN'))

    const shown = async () => {
      const [replies = []] = await probeFrom(rest, { listeners, callers: [of('admin')] })
      return replies.map(({ certificate: fingerprint }) => fingerprint)
    }
    const old = await shown()
    const renewedAt = Number(process.hrtime.bigint())
    await issue(topology)
    await waitFor('new certificates', async () => (await shown()).every((each) => each && !old.includes(each)), {
      timeoutMs: 30_000,
      everyMs: 500,
    })
    await written(Number(process.hrtime.bigint()))
    const during = eventsOf(writer.events, 'write').filter(({ t0 }) => t0 > renewedAt)
    expect(during.filter(({ status }) => status !== 'ok')).toEqual([])

    // One person for each role, with the name of the role.
    const people = BUILT_IN_ROLES.map(({ name }) => name)
    for (const name of people) await client(name, authorities)
    const as = async (who: string, line: string): Promise<string> => {
      const { out, err } = await second.meridian('--tls', certificate(who), ...line.split(' '))
      return out + err
    }
    expect(await as('bob', 'access grant client:bob viewer')).toContain('FORBIDDEN')
    expect(await as('admin', 'access grant client:bob viewer')).toContain('client:admin may do everything until')
    const grants = people.map((name) => ({ subject: `client:${name}`, roles: [name] }))
    const granting: Theft = {
      folder: certificate('admin'),
      targets: [],
      attacks: grants.map((request) => ({ target: server, method: 'AccessService/grantRoles', request })),
    }
    const roles = 'application global-operator security-officer'
    expect(await as('admin', `access grant client:admin ${roles}`)).toBe(`client:admin: ${roles}\n`)
    expect(JSON.parse(await runOn(rest, STOLEN, [granting]))[0].answers).toEqual(people.map(() => 'OK'))
    expect(await as('bob', 'range list')).toContain('us-east')
    expect(await as('bob', 'access revoke client:admin')).toContain('FORBIDDEN: client:bob needs the permission access')
    await waitFor('the roles at the nodes', async () => (await as('bob', 'get k/x')).includes('permission data:read'), {
      timeoutMs: 30_000,
    })
    expect(await as('admin', 'access grant client:bob region-operator@us-east')).toContain('@us-east')
    const isRegional = async () =>
      (await as('bob', `backup create --to ${folder.path}/none`)).includes('this concerns the whole cluster')
    await waitFor('the role for one region', isRegional, { timeoutMs: 60_000 })
    expect(await as('bob', 'rebalance us-east --dry-run')).not.toContain('FORBIDDEN')
    for (const reader of ['auditor', 'security-officer'])
      expect(await as(reader, 'audit log --since 2m')).toContain('admin (security-officer)')
    // There is only one operator here.
    expect(await as('admin', 'access second-person off')).toBe('one person is enough\n')

    const { shardId, token, leader } = JSON.parse((await second.meridian('--json', 'route', 'k/a')).out)
    const processes: Record<Exclude<Role, 'client'>, string> = {
      node: leader === 'us-east-h2-n1' ? 'us-east-h3-n1' : 'us-east-h2-n1',
      nats: 'us-east-h2-nats',
      etcd: 'us-east-h2-etcd-1',
      'etcd-global': 'eu-west-etcd-global',
      server: 'us-east-h2-s1',
    }
    const attacks: MainAttacks = {
      folders: [...people, ...Object.values(processes)].map(certificate),
      at: {
        server,
        node,
        globalEtcd: `${first.host.address}:${BASE_PORT}`,
        nats: `${first.host.address}:${BASE_PORT + 2}`,
      },
      region: 'us-east',
      nodeId: victim.nodeId,
      shardId,
      token,
    }
    const rows: readonly string[][] = JSON.parse(await runOn(rest, MAIN_ATTACKS, attacks))
    const outcomes = [...people, ...Object.keys(processes)].map((role, i) => [role, rows[i]])
    expect(Object.fromEntries(outcomes)).toEqual(await documentedOutcomes())
    await written(Number(process.hrtime.bigint()))
    const tookS = ((performance.now() - begunMs) / 1000).toFixed(1)
    process.stdout.write(`listeners tried, certificates renewed and roles given in ${tookS} s\n`)

    // It has a server, NATS, the voter of G, a member of E and a node.
    const lostAt = Number(process.hrtime.bigint())
    for (const other of hosts.list) if (other !== first.host) await hosts.cut(first.host, other)
    const next = await written(lostAt)
    process.stdout.write(`a host lost: written again after ${((next.t - lostAt) / 1e9).toFixed(1)} s\n`)

    await first.down()
    const [region, ...witnesses] = topology.regions
    const replaced = machines.map(({ name, address }, i) =>
      i === 0 ? { name: spare.name, address: spare.address, zone: 'a' } : { name, address, zone: 'abc'[i] },
    )
    const changed = { ...topology, regions: [{ ...region, hosts: replaced }, ...witnesses] }
    await writeFile(file, stringify(changed))
    await issue(changed)
    const line = `region replace us-east --host h1 --by ${spare.name} --topology ${file}`
    const command = second.begin(...line.split(' '))
    await command.said(`meridian region up us-east --host ${spare.name}`)
    const deployment = join(folder.path, 'deployment')
    const rendered = ['region', 'render', '--topology', file, '--format', 'systemd', '--out', deployment]
    expect(await second.meridian(...rendered)).toMatchObject({ code: 0 })
    const units = running.use(
      await HostUnits.start({
        host: spare,
        machine: `us-east/${spare.name}`,
        deployment,
        dataDir: join(folder.path, spare.name),
      }),
    )
    expect(await command.ended).toMatchObject({ code: 0 })
    const probe = [
      join(THIS_SOURCE.home, 'dist/health-probe.mjs'),
      certificate('us-east-h4-s1'),
      `127.0.0.1:${BASE_PORT + 28}`,
    ]
    const isHealthy = async () => (await once(spare.spawn(process.execPath, probe), 'exit'))[0] === 0
    await waitFor('the probe of Kubernetes', isHealthy, { timeoutMs: 60_000, everyMs: 500 })
    await issue(changed)
    await waitFor('NATS to read its new certificate', () => units.log.includes('Reloaded server configuration'), {
      timeoutMs: 30_000,
    })
    // The units also start members that have data.
    await spare.powerOff()
    const copied = async (): Promise<boolean> => {
      const { out } = await second.meridian('--json', 'status')
      const nodes: { nodeId: string; shardsHeld: number }[] = JSON.parse(out).regions[0].status.nodes
      const held = (host: string) => nodes.find(({ nodeId }) => nodeId === `us-east-${host}-n1`)?.shardsHeld ?? 0
      // A node holds a shard from the beginning of its copy, but it votes only when the move has ended.
      return held(spare.name) > 0 && held('h1') === 0
    }
    await waitFor('a copy on the new host', copied, { timeoutMs: 120_000, everyMs: 1000 })
    await third.down()
    await written(Number(process.hrtime.bigint()))
  })
})
