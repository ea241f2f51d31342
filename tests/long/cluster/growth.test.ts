import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { regionUp, storeTopology, withHost, withRegion, withWitness } from '@meridian/deploy'
import type { RunningRegion, Topology } from '@meridian/deploy'
import { initCerts, issueCerts, issueClient } from '@meridian/deploy/certs'
import { findBinary, freeBasePort, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { openTopologySource } from '../../../packages/cli/src/commands/topology/topology-source.ts'
import { meridian } from '../../support/meridian.ts'
import { MAIN } from '../../support/program.ts'

const host = (last: number) => ({ address: `127.0.0.${last}` })

it(
  'a cluster grows from one region to four and to three hosts, and no process restarts for that',
  { timeout: 900_000 },
  async () => {
    await using stack = new AsyncDisposableStack()
    const { path: dir } = stack.use(await tempDir('growth-'))
    const basePort = await freeBasePort()
    let text = `basePort: ${basePort}
moratorium: true
tls: { folder: '../tls/{process}' }
timing: { regionLease: 30s, nodeLease: 20s, electionTtl: 10s }
etcd: { global: { election: 5s }, regional: { election: 5s } }
regions:
  - id: a
    zones: [z]
    hosts: [{ name: h1, address: 127.0.0.11, zone: z, runs: [voter, etcd, server, node] }]
`
    const [authorities, admin, file] = [join(dir, 'authorities'), join(dir, 'admin'), join(dir, 'topology.yaml')]
    const life = () => ({ nowMs: Date.now(), lifeMs: 3_600_000 })
    const binaries = {
      etcd: findBinary('etcd'),
      natsServer: findBinary('nats-server'),
      node: process.execPath,
      main: MAIN,
    }
    const machines = new Map<string, RunningRegion>()
    const said: string[] = []
    const processes = () => [...machines.values()].flatMap(({ supervisor }) => supervisor.list())
    const until = <T>(what: string, probe: () => Promise<T> | T) =>
      waitFor(what, probe, { timeoutMs: 150_000, everyMs: 500, diagnose: () => said.slice(-30).join('\n') })
    const run = (line: string, at = `127.0.0.11:${basePort + 20}`) =>
      meridian(dir, '--tls', admin, '--server', at, ...line.split(' '))
    const command = (line: string, at?: string) =>
      until(line, async () => {
        const { code, out, err } = await run(line, at)
        if (code !== 0) throw new Error(out + err)
        return out || 'done'
      })
    const status = async () => (await run('status')).out.replaceAll(/\s+/g, ' ')
    const voters = (wanted: string) =>
      until(`the voters are ${wanted}`, async () => {
        const told: { voters?: string[] } = JSON.parse((await run('status --json')).out)
        return told.voters?.toSorted().join(' ') === wanted
      })

    /** Each machine has its own folder, and gets only the text that it starts with. */
    const start = async (name: string): Promise<RunningRegion> => {
      const home = join(dir, name.replace('/', '-'))
      const prepare = async (topology: Topology): Promise<void> => {
        await initCerts(authorities, topology, Date.now())
        await issueCerts(authorities, topology, name, life(), (_, process) => join(home, 'tls', process))
      }
      const topology = await storeTopology(join(home, 'cluster'), text)
      await initCerts(authorities, topology, Date.now())
      if (machines.size === 0) await issueClient(authorities, topology, { region: 'a', name: 'admin' }, life(), admin)
      const [region = '', part] = name.split('/')
      const running = await regionUp({
        regionsDir: join(home, 'cluster'),
        region,
        host: part,
        dataDir: join(home, 'data'),
        binaries,
        openTopologySource,
        prepare,
        onProgress: (progress) => said.push(`${name}: ${JSON.stringify(progress)}`),
      })
      machines.set(name, stack.use(running))
      return running
    }
    const apply = async (next: string): Promise<void> => {
      await writeFile(file, (text = next))
      await command(`topology apply ${file}`)
    }

    const first = await start('a/h1')
    await command('keyspace create k --owner a --operation create')
    await command('replication set k/ --replicas 1')
    await command('range open k/')
    await command('put k/one 1')
    expect((await run('topology show')).err).toContain('the cluster has no topology record')
    await writeFile(file, text.replace('127.0.0.11', '127.0.0.99'))
    expect((await run(`topology apply ${file}`)).err).toContain(`a has a server at 127.0.0.11:${basePort + 20}`)
    await apply(text)
    const old = await command('topology show')
    expect(await status()).toContain('a has the only voter of the global tier. If a is lost, no region can take over')

    await apply(withRegion(text, { id: 'b', host: host(12) }))
    await start('b/h1')
    await until('b has joined', async () => /^b .*live/m.test(await command('region list')))
    await voters('a')
    await writeFile(file, old)
    expect((await run(`topology apply ${file}`)).err).toContain('is not the one that this change began with')

    // The server that adds the voters is killed between the two.
    await apply(withWitness(text, { id: 'c', host: host(13) }))
    await until('a learner waits for its machine', async () => (await status()).includes('127.0.0.13'))
    await first.supervisor.kill('a-h1-s1')
    await start('c')
    await first.supervisor.restart('a-h1-s1')
    await voters('a b c')
    expect(await status()).not.toContain('only voter')

    await apply(withRegion(text, { id: 'd', host: host(14) }))
    await start('d/h1')
    for (const last of [2, 3]) {
      await apply(withHost(text, 'a', host(20 + last)))
      await start(`a/h${last}`)
    }
    const logOf = (name: string) => readFile(processes().find((each) => each.name === name)?.logFile ?? '', 'utf8')
    await until('all three etcd members of a vote', async () => {
      const logs = await Promise.all(['a-h1-s1', 'a-h2-s1', 'a-h3-s1'].map(logOf))
      return logs.join().includes('etcd member a-h2-etcd-1 has caught up and gets a vote')
    })
    await voters('a b c')
    for (const home of ['a-h1', 'b-h1', 'c', 'd-h1'])
      await until(
        `${home} has the record`,
        async () => (await readFile(join(dir, home, 'cluster/topology.yaml'), 'utf8')) === text,
      )

    // No process was started with the members that now carry it.
    await Promise.all(['a-etcd-global', 'a-h1-etcd-1'].map((name) => first.supervisor.stop(name)))
    await command('keyspace create second --owner a --operation second')
    await command('put k/two 2')
    expect(await command('get k/one')).toContain('1')
    expect(processes().flatMap(({ name, restarts }) => (restarts > 0 ? name : []))).toEqual(['a-h1-s1'])

    await Promise.all(['a-etcd-global', 'a-h1-etcd-1'].map((name) => first.supervisor.restart(name)))
    await command('region remove b')
    await voters('a c d')
    expect(await command('topology show')).toContain('removed: true')

    // Its voter was started last.
    await machines.get('d/h1')?.stop()
    expect(said.findLast((line) => line.startsWith('d/h1'))).toContain('"stopped","name":"d-etcd-global"')
  },
)
