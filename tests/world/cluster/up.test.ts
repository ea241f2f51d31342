import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { HOME, readWorldFile } from '@meridian/cli'
import { silentLogger, systemClock, TlsIdentity } from '@meridian/loop'
import { ChannelPool } from '@meridian/rpc'
import { etcdUsers, openEtcdStore } from '@meridian/store/etcd'
import { freeBasePort, freePort, seededRandom, seedOf, tempDir, waitFor } from '@meridian/testkit'
import { isMeridianError } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { output } from '../../../tools/bundle/output.ts'
import { installExample } from '../../../tools/pack/install-example.ts'
import { pinnedNode } from '../../../tools/released/pinned-node.ts'
import { NODE_SERVICES, sendGarbage, SERVER_SERVICES } from '../../support/garbage-calls.ts'
import { meridianProcess as meridian } from '../../support/meridian-process.ts'
import { MAIN } from '../../support/program.ts'
import { up } from '../../support/running-lab.ts'
import type { RunningLab } from '../../support/running-lab.ts'
import { openSecure, secureGet } from '../../support/secure-get.ts'
import { pathTo, startTraceCollector, traceText } from '../../support/trace-collector.ts'
import type { TraceCollector } from '../../support/trace-collector.ts'
import { AGENT_GAUGES } from '../../../packages/server/src/monitoring/agent-metrics.ts'
import { ProcessMetrics } from '../../../packages/server/src/monitoring/process-metrics.ts'
import {
  countCrossings,
  countProxyEvents,
  PROXY_GAUGES,
} from '../../../packages/server/src/postgres-proxy/proxy-metrics.ts'
import { countUsage } from '../../../packages/server/src/postgres-proxy/usage-metrics.ts'

// `meridian up` and related commands, as a person runs them: processes, ports, signals, exit codes.

const BASE_PORT = await freeBasePort()

/** Processes with the folder in their command line: all servers and nodes of the world, and the proxy of its WAN. */
function running(data: string): string[] {
  return readdirSync('/proc')
    .filter((pid) => /^[0-9]+$/.test(pid))
    .flatMap((pid) => {
      try {
        const text = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ')
        return text.includes(data) && Number(pid) !== process.pid ? [text] : []
      } catch {
        // The process ended after the folder was listed.
        return []
      }
    })
}

describe('meridian up', () => {
  let lab: RunningLab
  let data: string
  let folder: Awaited<ReturnType<typeof tempDir>>
  let collector: TraceCollector
  /** The certificate that commands use. */
  let certificate: string

  async function start(): Promise<void> {
    // Proxies in the environment are meant for the web.
    const proxy = 'http://127.0.0.1:9'
    const env = { ...process.env, http_proxy: proxy, https_proxy: proxy, HTTP_PROXY: proxy, HTTPS_PROXY: proxy }
    lab = await up(data, ['--base-port', String(BASE_PORT)], {
      env: { ...env, grpc_proxy: proxy, GRPC_PROXY: proxy, OTEL_EXPORTER_OTLP_ENDPOINT: collector.url },
      timeoutMs: 110_000,
    })
  }

  beforeAll(async () => {
    folder = await tempDir('up')
    data = join(folder.path, 'world')
    certificate = join(data, 'certs/issued/local')
    collector = await startTraceCollector()
    await start()
  })

  afterAll(async () => {
    lab?.child.kill('SIGKILL')
    await folder[Symbol.asyncDispose]()
    await collector[Symbol.asyncDispose]()
  })

  it('shows the measured round trips, and writes a world file that the commands read', async () => {
    expect(lab.said).toMatch(/us-east -> ap-southeast +236\.0 +\d{3,}\.\d/)
    expect(lab.said).toMatch(/nothing crossed 3 cut pairs/)
    const file = await readWorldFile(data)
    expect(file.regions.map((region) => region.id)).toEqual(['us-east', 'eu-west', 'ap-southeast'])
  })

  it('prints a line that calls the admin API', () => {
    const [, line = ''] = /^Call the admin API: (.*)$/m.exec(lab.said) ?? []
    const answer = JSON.parse(execFileSync('sh', ['-c', line], { stdio: 'pipe' }).toString())
    expect(answer.nodes).toContainEqual(expect.objectContaining({ node_id: 'us-east-n1', status: 'HEALTHY' }))
  })

  it('shows the status of three regions', async () => {
    const { code, out } = await meridian(data, 'status', '--json')
    const status: unknown = JSON.parse(out)
    expect(code).toBe(0)
    expect(status).toMatchObject({
      regions: ['us-east', 'eu-west', 'ap-southeast'].map((region) => ({
        region,
        status: { nodes: [{ status: 'up' }, { status: 'up' }, { status: 'up' }] },
      })),
    })
  })

  it('lets one region read what another one has written', async () => {
    for (const args of [
      ['keyspace', 'create', 'places', '--owner', 'us-east', '--standby', 'eu-west'],
      ['range', 'split', 'places', 'm'],
      ['range', 'assign', 'places/m', '--to', 'ap-southeast'],
      ['range', 'open', 'places/'],
      ['range', 'open', 'places/m', '--shards-at', 'p,t'],
      ['put', 'places/zebra', 'stripes'],
    ]) {
      const { code, err } = await meridian(data, ...args)
      expect(code, `${args.join(' ')}: ${err}`).toBe(0)
    }
    const { range } = JSON.parse((await meridian(data, 'range', 'lookup', 'places/zebra', '--json')).out)
    expect(range).toMatchObject({ owner: 'ap-southeast', standbys: ['eu-west'] })
    expect((await meridian(data, 'get', 'places/zebra', '--region', 'eu-west')).out).toBe('stripes\n')
    expect((await meridian(data, 'scan', 'places', '--count', '--json')).out).toContain('"count": 1')
    expect((await meridian(data, 'put', 'places/apple', 'green')).code).toBe(0)
    const stale = ['get', 'places/apple', '--region', 'eu-west', '--mode', 'stale', '--max-staleness', '10s', '--json']
    const { out } = await meridian(data, ...stale)
    expect(JSON.parse(out)).toMatchObject({ value: 'green', stalenessMs: expect.any(Number) })
    expect((await meridian(data, 'get', 'places/apple', '--max-staleness', '1s')).err).toContain('--mode stale')
  })

  it('the example application writes and reads with the client package, on the oldest Node 22', async () => {
    const application = join(folder.path, 'application')
    await installExample(HOME, application)
    const args = ['app.js', join(data, 'world.json'), 'places', 'zebra', 'stripes']
    const [read, route = ''] = (await output(await pinnedNode('node-client-floor'), args, application)).split('\n')
    expect(read).toBe('zebra = stripes')
    expect(JSON.parse(route)).toMatchObject({
      region: 'ap-southeast',
      start: 't',
      token: { epoch: expect.any(Number) },
    })
  })

  it('a router answers over HTTP where a key is, and streams what changes, until SIGTERM', async () => {
    const listen = `127.0.0.1:${await freePort()}`
    const router = spawn(process.execPath, [MAIN, '--data', data, 'router', '--region', 'eu-west', '--listen', listen])
    let log = ''
    router.stdout.on('data', (chunk: Buffer) => (log += chunk.toString()))
    const ask = async (path: string) => (await secureGet(`https://${listen}${path}`, certificate)).text
    const ready = async () => (await ask('/readyz').catch(() => '')) === 'ready\n'
    await waitFor('the router to have the map', ready, { timeoutMs: 30_000, diagnose: () => log })
    // Says nothing, so it is closed before this test ends.
    const [host = '', port] = listen.split(':')
    const idle = connect(Number(port), host)
    idle.on('error', () => {}).resume()
    const route = JSON.parse(await ask('/v1/route/places/zebra'))
    expect(route).toMatchObject({ region: 'ap-southeast', start: 't', end: null, address: expect.any(String) })
    const certs = join(data, 'certs')
    expect((await meridian(data, 'certs', 'issue', '--client', 'eve', '--dir', certs)).code).toBe(0)
    for (const stolen of ['clients/eve', 'us-east-n1'])
      expect(
        (await secureGet(`https://${listen}/v1/route/places/zebra`, join(certs, 'issued', stolen))).text,
      ).toContain('FORBIDDEN')

    const changes = await openSecure(`https://${listen}/v1/changes?keyspace=places`, certificate)
    let told = ''
    changes.on('data', (chunk: Buffer) => (told += chunk.toString()))
    await waitFor('the whole map', () => told.includes('beacon'), { timeoutMs: 10_000 })
    expect((await meridian(data, 'shard', 'hand-over', route.shardId)).code).toBe(0)
    const { generation, epoch } = route.token
    const next = JSON.parse(await ask(`/v1/route/places/zebra?after=g${generation}.e${epoch}&wait=10s`))
    expect(next.token).toEqual({ generation, epoch: expect.any(Number) })
    expect(next.token.epoch).toBeGreaterThan(epoch)
    await waitFor('the change', () => told.includes(`"epoch":${next.token.epoch}`), { timeoutMs: 10_000 })
    expect(await ask('/metrics')).toMatch(/meridian_router_lookups_total\{outcome="ok",.*\} 2/)

    // Who has seen it: not a router that stands still, until it goes on.
    const { code, err } = await meridian(data, 'range', 'split', 'places', 't')
    expect(code, err).toBe(0)
    const wait = (within: string) =>
      meridian(data, 'wait', '--range', String(route.rangeId), '--timeout', within, '--json')
    expect(JSON.parse((await wait('20s')).out)).toMatchObject({ reached: true })
    router.kill('SIGSTOP')
    expect((await meridian(data, 'range', 'merge', 'places', 't')).code).toBe(0)
    const late = await wait('3s')
    expect(late.code).toBe(6)
    const regions: { region: string; consumers: { name: string }[] }[] = JSON.parse(late.out).regions
    const named = regions.find(({ region }) => region === 'eu-west')?.consumers.map(({ name }) => name)
    expect(named).toEqual([expect.stringMatching(/^router-/)])
    router.kill('SIGCONT')
    expect((await wait('20s')).code).toBe(0)

    if (!idle.closed) await once(idle, 'close')
    router.kill('SIGTERM')
    await Promise.all([once(router, 'exit'), once(changes, 'end')])
    expect((await meridian(data, 'laggards', '--region', 'eu-west')).out).toMatch(/^all are complete/)
    expect(router.exitCode, log).toBe(0)
  })

  it('traces a change from the command to the routers and to the nodes that adopt its tokens', async () => {
    // Nothing but this command begins a trace.
    expect(collector.spans).toEqual([])
    vi.stubEnv('OTEL_EXPORTER_OTLP_ENDPOINT', collector.url)
    const { code, err } = await meridian(data, 'range', 'split', 'places', 'p')
    vi.unstubAllEnvs()
    expect(code, err).toBe(0)
    const call = '/meridian.control.v1.OwnershipService/SplitRange'
    const committed = ['change', `call ${call}`, `answer ${call}`, 'commit', 'apply']
    const paths = () => collector.spans.map((span) => pathTo(collector.spans, span).join(' > '))
    await waitFor(
      'the trace',
      () => {
        const found = paths()
        const followed = found.includes([...committed, 'publish', 'follow'].join(' > '))
        return followed && found.includes([...committed, 'write pages', 'commit', 'apply', 'adopt tokens'].join(' > '))
      },
      { timeoutMs: 20_000, diagnose: () => traceText(collector.spans) },
    )
    expect(new Set(collector.spans.map(({ traceId }) => traceId)).size).toBe(1)
    if (process.env['MERIDIAN_SHOW'] === '1') process.stderr.write(`${traceText(collector.spans)}\n`)
  })

  it('measures the round trips between regions, and they match the emulated ones', async () => {
    const nominal: Record<string, number> = {
      'eu-west us-east': 71,
      'ap-southeast us-east': 236,
      'ap-southeast eu-west': 187,
    }
    const nominalMs = (source: string, target: string) => nominal[[source, target].toSorted().join(' ')] ?? Number.NaN
    let rtts: { source: string; target: string; minMs: number; p50Ms: number }[] = []
    // On a busy machine, even the smallest of a few samples is too high. More samples bring it closer to the link's
    // delay.
    await waitFor(
      'every ordered pair, as close as a quiet moment shows it',
      async () => {
        rtts = JSON.parse((await meridian(data, 'rtt', '--json')).out).rtts
        return (
          rtts.length === 6 && rtts.every(({ source, target, minMs }) => minMs < 1.02 * nominalMs(source, target) + 7)
        )
      },
      { timeoutMs: 90_000, diagnose: () => JSON.stringify(rtts) },
    )
    for (const { source, target, minMs, p50Ms } of rtts) {
      expect(minMs, `${source} -> ${target}`).toBeGreaterThan(nominalMs(source, target) - 1)
      expect(p50Ms).toBeGreaterThanOrEqual(minMs)
    }
  })

  it('shows the latency tax as text, as JSON and as metrics for Prometheus', async () => {
    expect((await meridian(data, 'keyspace', 'create', 'far', '--owner', 'us-east')).code).toBe(0)
    let rows: { operation: string; clientRegion: string; count: number; ratioP50: number | null }[] = []
    let splits = 0
    // Just after a move of the global leader, an operation has no floor.
    await waitFor(
      'a split with a floor',
      async () => {
        expect((await meridian(data, 'range', 'split', 'far', `cut${(splits += 1)}`)).code).toBe(0)
        rows = JSON.parse((await meridian(data, 'tax', '--json')).out).rows
        return rows.some((row) => row.operation === 'split' && row.clientRegion === 'us-east' && row.ratioP50 !== null)
      },
      { timeoutMs: 30_000, diagnose: () => JSON.stringify(rows) },
    )
    // One row for each place of the global leader, which may have moved meanwhile.
    const created = rows.filter((row) => row.operation === 'create-keyspace')
    expect(created.reduce((sum, { count }) => sum + count, 0)).toBe(2)
    expect(rows).toContainEqual(
      expect.objectContaining({ operation: 'page', tier: 'regional', floorReason: expect.any(String) }),
    )
    expect(rows.filter(({ ratioP50 }) => ratioP50 !== null && ratioP50 < 1)).toEqual([])
    const { text: metrics } = await secureGet(`https://127.0.0.1:${BASE_PORT + 28}/metrics`, certificate)
    expect(metrics).toMatch(
      /meridian_control_operation_seconds_count\{.*operation="split",tier="global",client_region="us-east"/,
    )
    expect(metrics).toMatch(/meridian_rtt_seconds\{source="us-east",target="eu-west",figure="min",.*\} 0\.07/)
    expect(metrics).toMatch(/meridian_region_lease_remaining_seconds\{.*\} [1-9]/)
  })

  it('each server and node has a monitoring port, with every metric that the alerts and the dashboard name', async () => {
    const told = new Set<string>()
    const tell = (metrics: string) => {
      for (const [, name = '', type] of metrics.matchAll(/^# TYPE (\S+) (\S+)$/gm))
        for (const part of type === 'histogram' ? ['_bucket', '_sum', '_count'] : ['']) told.add(name + part)
    }
    for (const port of [BASE_PORT + 28, BASE_PORT + 3040]) {
      const ask = (path: string) => secureGet(`https://127.0.0.1:${port}${path}`, certificate)
      await expect(fetch(`http://127.0.0.1:${port}/healthz`)).rejects.toThrow('fetch failed')
      expect(await ask('/healthz')).toEqual({ status: 200, text: 'alive\n' })
      expect(await ask('/readyz')).toEqual({ status: 200, text: 'ready\n' })
      const metrics = (await ask('/metrics')).text
      expect(metrics).toMatch(/meridian_(region|node)_lease_remaining_seconds\{.*\} [1-9]/)
      tell(metrics)
    }
    // This cluster has no database.
    for (const { name } of [...AGENT_GAUGES, ...PROXY_GAUGES]) told.add(name)
    using proxy = new ProcessMetrics({ labels: {}, gauges: [], facts: () => ({}) })
    for (const count of [countProxyEvents, countCrossings]) count(proxy.registry, () => ({}))
    countUsage(proxy.registry, proxy.registry)
    tell(await proxy.registry.metrics())
    for (const file of ['alerts.yaml', 'dashboard.json']) {
      const text = readFileSync(join(HOME, 'regions/monitoring', file), 'utf8')
      const names = [...text.matchAll(/\b(?:meridian|process)_[a-z_]+/g)].map(([name]) => name)
      expect(names.length).toBeGreaterThan(20)
      expect(
        names.filter((name) => !told.has(name)),
        file,
      ).toEqual([])
    }
  })

  it('the support bundle of a region has its configuration, logs, metrics and state', async () => {
    const out = join(folder.path, 'us-east.tar.gz')
    const { code, out: said } = await meridian(data, 'support-bundle', 'us-east', '--out', out)
    expect(code, said).toBe(0)
    for (const file of ['configuration/meridian.yaml', 'logs/us-east-s1.log', 'metrics/us-east-n1.txt']) {
      expect(said).toContain(file)
    }
    const read = (file: string) => execFileSync('tar', ['-xzOf', out, `us-east/${file}`], { encoding: 'utf8' })
    expect(JSON.parse(read('status.json')).regions[0].status.nodes).toHaveLength(3)
    expect(read('readyz/us-east-s1.txt')).toBe('ready\n')
    expect(read('metrics/etcd-us-east-etcd-1.txt')).toContain('etcd_server_has_leader 1')
  })

  // The region stays confined in all later tests.
  it('a stolen server of a confined region can write only the records of that region', async () => {
    const run = async (line: string): Promise<void> => {
      const { code, err } = await meridian(data, ...line.split(' '))
      expect(code, `${line}: ${err}`).toBe(0)
    }
    await run('access confine ap-southeast')
    using tls = await TlsIdentity.open(join(data, 'certs/issued/ap-southeast-s1'), silentLogger)
    const options = { endpoints: [`https://127.0.0.1:${BASE_PORT}`], clock: systemClock, log: silentLogger, tls }
    await using store = await openEtcdStore(options)
    await using users = etcdUsers(options)
    const isRefused = (call: Promise<unknown>) =>
      call.then(
        () => false,
        (error: unknown) => isMeridianError(error, 'FORBIDDEN'),
      )
    // etcd checks the rights although the guard fails.
    const guards = [{ kind: 'value-equals', key: '/inc', value: Buffer.from('never') }] as const
    const remove = (key: string) => store.txn({ guards, operations: [{ kind: 'delete', key }] })
    const { memberId } = await store.status()
    const attacks = [
      ...['/range/places/', '/region/us-east', '/access', '/settings', '/elect/authority/1'].map(remove),
      store.changeMembers({ kind: 'remove', memberId }),
      users.stopEnforcing(new AbortController().signal),
    ]
    expect(await Promise.all(attacks.map(isRefused))).toEqual(attacks.map(() => true))

    await run('range split places t --region ap-southeast')
    await remove('/range/places/74')
    await run('range transfer places/t --to eu-west')
    await waitFor('the right to follow the range', () => isRefused(remove('/range/places/74')), { timeoutMs: 30_000 })

    await run('access confine ap-southeast --lift --reason prüfung')
    await waitFor('the reason', async () => (await meridian(data, 'audit', 'log')).out.includes('prüfung'), {
      timeoutMs: 30_000,
      everyMs: 500,
    })
    expect(await isRefused(remove('/settings'))).toBe(false)
    // The following tests run with the users of etcd on.
    await run('access confine ap-southeast')
  })

  it('moves the leader of the global tier to the preferred region; no change fails meanwhile, and the reason is shown', async () => {
    const explain = async () => JSON.parse((await meridian(data, 'leader', 'explain', '--json')).out)
    await waitFor('a placer', async () => (await explain()).candidates?.length === 3, { timeoutMs: 60_000 })
    const { leader } = await explain()
    const target = leader === 'eu-west' ? 'us-east' : 'eu-west'
    const [preferred, ...splits] = await Promise.all([
      meridian(data, 'leader', 'prefer', target),
      ...['d', 'e', 'f', 'g'].map((at) => meridian(data, 'range', 'split', 'far', at)),
    ])
    expect(preferred.code, preferred.err).toBe(0)
    await waitFor(`the leader in ${target}`, async () => (await explain()).leader === target, { timeoutMs: 60_000 })
    for (const split of splits) expect(split.code, split.err).toBe(0)
    // The placer checks periodically. Its next check reports the decision for the new place.
    await waitFor('its word', async () => (await explain()).decision === `stay in ${target}`, { timeoutMs: 60_000 })
    expect(await explain()).toMatchObject({
      preferred: target,
      reason: expect.stringContaining(`${target} is the requested region`),
    })
    expect((await meridian(data, 'leader', 'prefer', '--clear')).out).toContain('costs decide')
    expect((await meridian(data, 'leader', 'prefer', 'mars')).code).toBe(3)
  })

  it.each<[number, string, string[]]>([
    [3, 'KEYSPACE_UNKNOWN', ['get', 'nowhere/x']],
    [3, 'REGION_UNKNOWN', ['range', 'assign', 'places/', '--to', 'mars']],
    [4, 'RANGE_NOT_VACANT', ['range', 'assign', 'places/', '--to', 'eu-west']],
    [4, 'KEYSPACE_EXISTS', ['keyspace', 'create', 'places', '--owner', 'us-east']],
    [2, 'VALUE_TOO_LARGE', ['put', 'places/x', 'v'.repeat(70_000)]],
    [2, 'KEY_TOO_LARGE', ['put', `places/${'k'.repeat(2000)}`, 'v']],
    [2, 'INVALID_ARGUMENT', ['range', 'split', 'Places', 'x']],
    [2, 'nothing was changed', ['replication', 'set', 'places', '--standbys', 'none', '--merge-size', '1GiB']],
    [1, 'WORLD_IN_USE', ['up', '--base-port', String(BASE_PORT + 1000)]],
  ])('ends with exit code %i and the error %s', async (code, error, args) => {
    const ended = await meridian(data, ...args)
    expect({ code: ended.code, err: ended.err }).toEqual({ code, err: expect.stringContaining(error) })
  })

  it('refuses to start if a port is in use, and names the port', async () => {
    const ended = await meridian(join(folder.path, 'other'), 'up', '--base-port', String(BASE_PORT))
    expect(ended.code).toBe(1)
    expect(ended.err).toMatch(new RegExp(`PORT_IN_USE[^]*port ${BASE_PORT} .*in use by pid`))
  })

  it('judges the example workload, which runs once in each region, and removes its keyspace', async () => {
    const program = [process.execPath, join(folder.path, 'application', 'workload.js')]
    const run = ['workload', 'run', '--kind', 'command', '--rate', '9', '--for', '1s', '--json', '--', ...program]
    const { code, out, err } = await meridian(data, ...run)
    expect(code, err + out).toBe(0)
    const result = JSON.parse(out.trim().split('\n').at(-1) ?? '')
    expect(result.claims).toContainEqual(expect.objectContaining({ claim: 'no-loss', verdict: 'valid' }))
    expect(new Set(result.gaps.map(({ client }: { client: string }) => client)).size).toBe(3)
    expect((await meridian(data, 'keyspace', 'list')).out).not.toContain(result.id)
  })

  async function stop(): Promise<void> {
    lab.child.kill('SIGINT')
    await waitFor(
      'the world to end',
      () => (lab.child.exitCode ?? lab.child.signalCode) !== null && lab.child.stdout?.closed,
      {
        timeoutMs: 60_000,
        diagnose: () => lab.said,
      },
    )
    expect(lab.child.exitCode).toBe(0)
  }

  it('stops all processes on SIGINT, and keeps the data', async () => {
    expect(running(data).length).toBeGreaterThan(12)
    // The next start has to do without a role.
    expect((await meridian(data, 'access', 'grant', 'client:eve', 'security-officer')).code).toBe(0)
    await stop()
    expect(lab.said).toMatch(/stopped; the data is kept/)
    expect(existsSync(join(data, 'world.json'))).toBe(false)
    expect(running(data)).toEqual([])
    expect((await meridian(data, 'status')).err).toContain(`start one with: meridian --data ${data} up`)
  })

  it('starts again without lost or decommissioned nodes, and names the missing ones', async () => {
    await start()
    const grant = 'access grant client:admin application global-operator security-officer'.split(' ')
    expect((await meridian(data, '--tls', join(data, 'certs/issued/clients/eve'), ...grant)).code).toBe(0)
    const gone = await meridian(data, 'node', 'decommission', 'eu-west-n3', '--force', '--yes')
    expect(gone.code, gone.err).toBe(0)
    await stop()
    const lost = join(data, 'state/us-east/us-east-n3')
    rmSync(lost, { recursive: true })
    writeFileSync(lost, 'no folder any more')
    // This node starts, but its region refuses it: it is not the node that made the promises.
    rmSync(join(data, 'state/ap-southeast/ap-southeast-n2'), { recursive: true })

    await start()
    expect(lab.said).toContain('serving without us-east/us-east-n3, ap-southeast/ap-southeast-n2 ')
    expect(lab.said).toContain(`./meridian --data ${data} status`)
    // If the lost node led a shard, the shard gets a new leader once the node has been silent for long enough.
    const apple = async (...args: string[]) => (await meridian(data, ...args)).code === 0
    await waitFor('a write', () => apple('put', 'places/apple', 'red'), { timeoutMs: 60_000, diagnose: () => lab.said })
    expect((await meridian(data, 'get', 'places/apple')).out).toBe('red\n')

    // Last, because nobody knows what a call without a meaning may change.
    const [region] = (await readWorldFile(data)).regions
    const begunMs = performance.now()
    const sendAs = async (name: string, own = {}): Promise<readonly string[]> => {
      using tls = await TlsIdentity.open(join(data, 'certs/issued', name), silentLogger)
      await using pool = new ChannelPool({ hosts: region?.hosts ?? {}, proxy: region?.proxy ?? '', tls })
      const send = (services: typeof NODE_SERVICES, address = '') => {
        const random = seededRandom(seedOf('garbage'))
        return sendGarbage(pool.channel(address), services, () => random.next(), own)
      }
      const sent = await Promise.all([
        send(SERVER_SERVICES, region?.servers[0]),
        send(NODE_SERVICES, region?.nodes[0]?.address),
      ])
      for (const { calls } of sent) expect(calls).toBeGreaterThan(20)
      return sent.flatMap(({ failed }) => failed)
    }
    // Each kind of caller reaches other handlers.
    const node = 'us-east-n3'
    expect(
      await Promise.all([sendAs('local'), sendAs('us-east-s1'), sendAs(node, { nodeId: node, from: node })]),
    ).toEqual([[], [], []])
    process.stdout.write(`calls without a meaning took ${Math.round(performance.now() - begunMs)} ms\n`)
    expect((await meridian(data, 'status')).code).toBe(0)
    await stop()
  }, 300_000)
})
