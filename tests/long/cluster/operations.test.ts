import { spawn } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { MeridianClient } from '@meridian/client'
import { loadProcessConfig } from '@meridian/deploy'
import type { ProcessPlace } from '@meridian/deploy'
import { EVACUATION_ROLE } from '@meridian/global'
import type { World } from '@meridian/lab'
import { silentLogger, systemClock } from '@meridian/loop'
import { AppendRequest, ReplicaServiceDefinition } from '@meridian/protocol'
import type { Route } from '@meridian/router'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { observeLeader } from '@meridian/store'
import { openEtcdStore } from '@meridian/store/etcd'
import { tempDir, waitFor } from '@meridian/testkit'
import { journalKey, keyOfText, keyspaceName, operationId, regionId, RELEASE } from '@meridian/topology'
import type { AuditRecord } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { meridian } from '../../support/meridian.ts'
import { MAIN } from '../../support/program.ts'
import { regionIn, routeFrom, toldBy } from '../../support/operator.ts'
import { SteadyWriter } from '../../support/steady-writer.ts'
import { clientIn, dialling, killRegion, processesOf, startRegion, startTestWorld } from '../../support/test-world.ts'
import { writeAt } from '../../support/write-at.ts'

// Operations that move, end or lose something, run by the commands of the program on a world of real processes.
// Starting a world takes longer than the tests in it. So all tests share one, and each begins where the previous one
// ended.

const [EAST, WEST, ASIA] = ['us-east', 'eu-west', 'ap-southeast'] as const
const K = keyspaceName('k')
/** L_R of the committed topology. */
const REGION_LEASE_MS = 9000
/** L_N. */
const NODE_LEASE_MS = 6000
/** Commands that run at once. More would slow down the servers on this machine. */
const COMMANDS_AT_ONCE = 2

let folder: Awaited<ReturnType<typeof tempDir>>
let data: string
let world: World
let pool: ChannelPool
let client: MeridianClient
const opened = new AsyncDisposableStack()

beforeAll(async () => {
  folder = opened.use(await tempDir('operations'))
  data = join(folder.path, 'world')
  // The fourth node is a target for replica moves. Of two servers, one can be restarted while the other one serves.
  world = opened.use(await startTestWorld(folder.path, { nodes: [4, 3, 3], servers: [2], moratorium: false }))
  pool = opened.use(new ChannelPool(dialling(regionOf(WEST))))
  ;({ client } = opened.use(await clientIn(regionOf(WEST))))
  let operations = 0
  const next = () => operationId(`setup-${(operations += 1)}`)
  const west = regionId(WEST)
  await client.control.createKeyspace(next(), K, regionId(EAST), [west])
  await client.operations.setPolicy(next(), { keyspace: K }, { maxLagMs: 'any' })
  await client.control.split(next(), K, ['d', 'h', 'p'].map(keyOfText))
  await client.control.assign(next(), K, [{ start: keyOfText('p'), owner: regionId(ASIA), standbys: [west] }])
  const open = (...starts: string[]) =>
    client.control.open(
      next(),
      K,
      starts.map((start) => ({ start: keyOfText(start), shardBounds: [] })),
    )
  await Promise.all([open('', 'd', 'h'), open('p')])
  await Promise.all(['a', 'e', 'm', 'z'].map((key) => told(`put k/${key} 0`)))
})

afterAll(async () => {
  await opened.disposeAsync()
})

const regionOf = (id: string) => regionIn(world, id)
const told = (line: string, exit?: number) => toldBy(data, line, exit)
const routed = (key: string, wanted?: (route: Route) => boolean) => routeFrom(client, K, key, wanted)

/** What must not change if a command does nothing. */
async function decided() {
  const [{ ranges }, regions, operations] = await Promise.all([
    client.control.list(undefined, false),
    client.operations.regions(),
    client.operations.list(true),
  ])
  return {
    ranges,
    regions: regions.map(({ region, term, drained }) => ({ region, term, drained })),
    operations: operations.map(({ operation }) => operation),
  }
}

const ownersOf = async () =>
  Object.fromEntries((await client.control.list(K, false)).ranges.map(({ start, owner }) => [start, owner]))

/** `--json` prints a key as it was written. */
const valueOf = async (key: string, from: string): Promise<string> =>
  (await told(`get k/${key} --region ${from}`)).value

describe('a range', () => {
  it('is not changed by a transfer with --dry-run', async () => {
    const before = await decided()
    const { transfers } = await told('range transfer k/a --to eu-west --dry-run')
    expect(transfers).toMatchObject([{ range: { owner: EAST }, target: WEST, obstacles: [], shards: 1 }])
    expect((await told('range transfer k/a --to us-east --dry-run', 6)).transfers).toMatchObject([
      { obstacles: ['us-east owns it already'] },
    ])
    expect(await decided()).toEqual(before)
  })

  it('gets no entries in its standby region from a node that does not lead it', async () => {
    const [thief, replica] = regionOf(WEST).nodes
    if (thief === undefined || replica === undefined) throw new Error('too few nodes')
    // This world has plain text. With TLS, `from` is the name in the certificate.
    const { append } = clientOf(ReplicaServiceDefinition, pool.channel(replica.address))
    // Until the replica knows the token, it refuses for that reason.
    const isForbidden = async (): Promise<boolean> => {
      const { shardId, token, leader } = await routed('a')
      const forged = { ...AppendRequest.decode(new Uint8Array()), shardId, token, from: thief.id }
      return (await append(forged, { timeoutMs: 10_000 }).then(() => '', String)).endsWith(`${leader} does`)
    }
    await waitFor('the refusal', isForbidden, { timeoutMs: 30_000 })
  })

  it('is transferred with its data, and its old token is refused', async () => {
    await told('put k/a before')
    const old = await routed('a')
    const { operation, range, phases } = await told('range transfer k/a --to eu-west --reason test --operation move-a')
    expect(operation).toMatchObject({ source: EAST, target: WEST, phase: 'done', ended: true, reason: 'test' })
    expect(range).toMatchObject({ owner: WEST, status: 'active', generation: Number(old.token.generation + 1n) })
    expect(phases.at(-1)).toMatchObject({ phase: 'done' })
    const stale = await writeAt(pool, old, keyOfText('a'), 'stale')
    expect(stale).toMatchObject({ code: 'TOKEN_MISMATCH' })
    expect(await valueOf('a', WEST)).toBe('before')
    await told('put k/a after --region us-east')
    expect(await valueOf('a', WEST)).toBe('after')
    expect((await routed('a', ({ region }) => region === WEST)).token.generation).toBe(old.token.generation + 1n)
    expect(await told('ops show move-a')).toMatchObject({ operation: { phase: 'done' } })
    expect((await told('ops list')).operations).toEqual([])
    expect((await told('ops list --all')).operations).toMatchObject([{ operation: 'move-a' }])
    expect((await told('explain range k/a')).decisions).toMatchObject([{ why: 'test' }])
  })

  it('has its history in the audit log of every server: who moved it, why, and what followed', async () => {
    const { records, silent } = await told('audit log --key k/a --since 1h')
    expect(silent).toEqual([])
    const stamps = records.map(({ stamp }: { stamp: string }) => stamp)
    expect(stamps).toEqual(stamps.toSorted())
    const moved = records.filter(({ operation }: { operation?: string }) => operation === 'move-a')
    expect(moved[0]).toMatchObject({ call: 'transferRange', by: expect.any(String), why: 'test' })
    const owners = moved.flatMap(({ changes }: Pick<AuditRecord, 'changes'>) =>
      changes.flatMap(({ before, after }) =>
        after?.['owner'] === undefined ? [] : [[before?.['owner'], after['owner']]],
      ),
    )
    expect(owners).toEqual([[EAST, WEST]])
    // The region that got the range chose its leaders.
    expect(records.slice(records.indexOf(moved[0])).map(({ store }: { store: string }) => store)).toContain(WEST)
    expect((await told('audit log --operation move-a')).records).toEqual(moved)
    const { shardId } = await routed('a')
    expect((await told(`explain shard ${shardId} --since 1h`)).decisions).toContainEqual(
      expect.objectContaining({ what: expect.stringContaining('owner us-east -> eu-west'), why: 'test' }),
    )

    // As after a month.
    const {
      kind,
      phase,
      source,
      target,
      keyspace,
      rangeId,
      generation,
      reason,
      moved: count,
    } = (await told('ops show move-a')).operation
    await using store = await globalStore()
    const key = journalKey(operationId('move-a'))
    const { value } = (await store.get(key)) ?? {}
    if (value === undefined) throw new Error('no record')
    await store.txn({ guards: [], operations: [{ kind: 'delete', key }] })
    await waitFor('the journal to forget it', async () => (await told('ops list --all')).operations.length === 0)
    const found = { kind, phase, source, target, keyspace, rangeId, generation, reason, moved: count, ended: true }
    expect((await told('ops show move-a')).operation).toMatchObject(found)
    expect((await told('ops list --since 1h')).operations).toMatchObject([found])
    await store.txn({ guards: [], operations: [{ kind: 'put', key, value }] })

    // The first checkpoint of a server follows its first change after 10 s.
    const { copies, findings } = await waitFor(
      'a checkpoint',
      async () => {
        const verified = await told('audit verify')
        return verified.copies.some(({ signed }: { signed: number }) => signed > 0) ? verified : undefined
      },
      { timeoutMs: 30_000 },
    )
    expect(findings).toEqual([])
    const servers = world.regions.flatMap((region) => region.servers)
    expect(copies).toHaveLength(2 * servers.length)
    const exported = join(folder.path, 'audit')
    await told(`audit export ${exported}`)
    const log = join(exported, `${WEST}-s1.global.jsonl`)
    const lines = (await readFile(log, 'utf8')).split('\n')
    await writeFile(log, lines.toSpliced(3, 1).join('\n'))
    const broken = await told(`audit verify ${exported}`, 6)
    expect(broken.findings).toContainEqual({
      server: `${WEST}-s1`,
      store: 'global',
      says: expect.stringContaining('line 4'),
    })
  })

  it('stays in its region when its transfer is aborted', async () => {
    const nodes = regionOf(ASIA).nodes.map(({ processName }) => processName)
    for (const node of nodes) world.pause(node)
    const waiting = meridian(data, 'range', 'transfer', 'k/e', '--to', ASIA, '--operation', 'stuck')
    try {
      const inFlight = await waitFor(
        'the transfer to be in flight',
        async () => (await told('ops list')).operations.find((each: { phase: string }) => each.phase === 'follow'),
        { timeoutMs: 30_000, diagnose: async () => (await meridian(data, 'ops', 'list', '--all')).out },
      )
      expect(inFlight).toMatchObject({ operation: 'stuck', source: EAST, target: ASIA, ended: false })
      await told('put k/e meanwhile')
      await told('range transfer k/e --to eu-west', 4)
      await told('ops abort stuck --reason enough')
    } finally {
      for (const node of nodes) world.resume(node)
    }
    const { code, err } = await waiting
    expect({ code, err }).toEqual({ code: 4, err: expect.stringMatching(/TRANSFER_ENDED.*aborted: enough/) })
    expect((await told('ops show stuck')).operation).toMatchObject({ phase: 'aborted', ended: true })
    expect((await told('range lookup k/e')).range).toMatchObject({ owner: EAST, status: 'active' })
    expect(await valueOf('e', EAST)).toBe('meanwhile')
    await told('put k/e 1')
  })

  it('has a failover policy and standbys that can be changed', async () => {
    const manual = await told('range policy k/m --failover manual --budget 20s')
    expect(manual).toMatchObject({ range: { failover: 'manual', budgetMs: 20_000, owner: EAST } })
    expect(await told('range policy k/m --max-lag any')).toMatchObject({ range: { failover: 'auto', budgetMs: 0 } })
    const followed = await told('range standbys k/m --set ap-southeast,eu-west')
    expect(followed.ranges).toMatchObject([{ owner: EAST, standbys: [ASIA, WEST] }])
    expect((await told('range standbys k/m --set eu-west')).ranges).toMatchObject([{ owner: EAST, standbys: [WEST] }])
  })
})

it('a shard is cut in two at a key while clients write, and its standby region follows both parts', async () => {
  const { shardId, leader } = await routed('e')
  const before = await decided()
  expect(await told('shard split k/f --dry-run')).toMatchObject({ shardId, parts: [] })
  expect(await decided()).toEqual(before)
  await using near = await clientIn(regionOf(EAST))
  const keys = ['e', 'g']
  const writers = keys.map(
    (key) => new SteadyWriter({ client: near.client, keyspace: K, key: keyOfText(key), timeoutMs: 10_000 }),
  )
  await waitFor('both keys to be written', () => writers.every(({ newest }) => newest !== undefined))
  const { parts, ranges } = await told('shard split k/f --operation cut')
  expect(ranges).toMatchObject([
    { start: 'd', end: 'f' },
    { start: 'f', end: 'h' },
  ])
  const again = await client.control.splitShard(operationId('cut'), K, keyOfText('f'), false)
  expect(again.parts).toEqual(parts)
  for (const [at, key] of keys.entries())
    expect(await routed(key, (route) => route.shardId === parts[at])).toMatchObject({ leader })
  expect(await told('shard split k/f')).toMatchObject({ shardId: null, parts: [] })
  for (const [at, writer] of writers.entries()) {
    await writer[Symbol.asyncDispose]()
    const { written, largestGapMs } = writer
    process.stdout.write(`cut: largest gap between writes of ${keys[at]} ${largestGapMs.toFixed(0)} ms\n`)
    expect(written.filter(({ code }) => code !== 'ok')).toEqual([])
    const copied = async () => {
      const row = await client.get(K, keyOfText(keys[at] ?? ''), { mode: 'stale' })
      return Buffer.from(row?.value ?? '').toString() === String(written.length - 1)
    }
    await waitFor(`the last value of ${keys[at]} in ${WEST}`, copied)
  }
})

it('two shards are merged while clients write, and their standby region has the keys of both', async () => {
  const keys = ['e', 'g']
  const parts = [(await routed('e')).shardId, (await routed('g')).shardId]
  const before = await decided()
  expect(await told('shard merge k/f --dry-run')).toMatchObject({ parts })
  expect(await decided()).toEqual(before)
  await using near = await clientIn(regionOf(EAST))
  const resting = await near.client.write(
    K,
    keys.map((key) => ({ key: keyOfText(`${key}-once`), value: Buffer.from(key) })),
  )
  const writers = keys.map(
    (key) => new SteadyWriter({ client: near.client, keyspace: K, key: keyOfText(key), timeoutMs: 10_000 }),
  )
  await waitFor('both keys to be written', () => writers.every(({ newest }) => newest !== undefined))
  const { shardId, ...merged } = await told('shard merge k/f')
  expect(merged).toMatchObject({ parts })
  expect(await client.control.mergeShards(K, keyOfText('f'), false)).toEqual({ parts: [], shardId })
  expect(await routed('g', (route) => route.shardId === shardId)).toMatchObject({ start: 'd', end: 'h' })
  for (const [at, writer] of writers.entries()) {
    await writer[Symbol.asyncDispose]()
    const { written, largestGapMs } = writer
    process.stdout.write(`merge: largest gap between writes of ${keys[at]} ${largestGapMs.toFixed(0)} ms\n`)
    expect(written.filter(({ code }) => code !== 'ok')).toEqual([])
    const last = await client.get(K, keyOfText(keys[at] ?? ''))
    expect(Buffer.from(last?.value ?? '').toString()).toBe(String(written.length - 1))
    const row = await client.get(K, keyOfText(`${keys[at]}-once`), { mode: 'stale' })
    expect(resting[at]).toMatchObject({ status: 'ok', index: row?.index })
  }
})

it('commands that are not possible are refused with a reason, and change nothing', async () => {
  const { shardId } = await routed('m')
  const before = await decided()
  expect(await told('range transfer k/a --to eu-west')).toMatchObject({ already: true, range: { owner: WEST } })
  const refused: readonly [exit: number, code: string, line: string][] = [
    [3, 'REGION_UNKNOWN', 'range transfer k/a --to mars'],
    [3, 'KEYSPACE_UNKNOWN', 'range transfer nowhere/a --to us-east'],
    [3, 'OPERATION_UNKNOWN', 'ops show nothing'],
    [3, 'OPERATION_UNKNOWN', 'ops abort nothing'],
    [4, 'TRANSFER_ENDED', 'ops abort move-a'],
    [2, 'INVALID_ARGUMENT', 'range policy k/a --failover auto --budget 1m'],
    [3, 'KEYSPACE_UNKNOWN', 'range policy nowhere/a --failover auto'],
    [3, 'REGION_UNKNOWN', 'range standbys k/a --set mars'],
    [2, 'INVALID_ARGUMENT', 'replication set k --replicas 9'],
    [3, 'KEYSPACE_UNKNOWN', 'replication show nowhere/a'],
    [3, 'REGION_UNKNOWN', 'region evacuate mars'],
    [3, 'REGION_UNKNOWN', 'region evacuate us-east --to mars'],
    [2, 'INVALID_ARGUMENT', 'region evacuate us-east --to us-east'],
    [3, 'REGION_UNKNOWN', 'region return mars'],
    [3, 'REGION_UNKNOWN', 'region failover mars --yes'],
    [2, 'INVALID_ARGUMENT', 'region failover us-east --even-alive'],
    [4, 'REGION_BUSY', 'region failover us-east --powered-off --yes'],
    [3, 'NODE_UNKNOWN', 'node drain us-east-n9'],
    [3, 'SHARD_UNKNOWN', 'shard move 99.0 --from us-east-n1'],
    [3, 'NODE_UNKNOWN', `shard move ${shardId} --from us-east-n1 --to us-east-n9`],
  ]
  const waiting = [...refused]
  const seen: string[] = []
  await Promise.all(
    Array.from({ length: COMMANDS_AT_ONCE }, async () => {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
        const [, , line] = next
        const { code, out, err } = await meridian(data, '--json', ...line.split(' '))
        const { error } = JSON.parse(out)
        expect(err).toContain(error.message)
        seen.push(`${code} ${error.code}: ${line}`)
      }
    }),
  )
  expect(seen.toSorted()).toEqual(refused.map(([exit, code, line]) => `${exit} ${code}: ${line}`).toSorted())
  expect(await decided()).toEqual(before)
})

describe('a node', () => {
  it('gives one replica to another node', async () => {
    const { shardId, leader } = await routed('m')
    const replicas = await replicasOf(shardId)
    const from = replicas.find((node) => node !== leader) ?? ''
    const to = regionOf(EAST).nodes.find(({ id }) => !replicas.includes(id))?.id ?? ''
    const { move } = await told(`shard move ${shardId} --from ${from} --to ${to}`)
    expect(move).toMatchObject({ shardId, from, to, phase: 'done' })
    expect((await told('shard moves --region us-east')).moves).toMatchObject([{ operation: move.operation }])
    expect(await replicasOf(shardId)).toEqual(expect.arrayContaining([to]))
    expect(await replicasOf(shardId)).not.toContain(from)
    await told('put k/m 1')
  })

  it('gets a replica when a range wants one more, and loses it when it wants fewer', async () => {
    const { shardId } = await routed('m')
    for (const replicas of [4, 3]) {
      expect(await told(`replication set k/m --replicas ${replicas}`)).toMatchObject({
        changed: [{ replicas }],
      })
      const isDone = async () => (await replicasOf(shardId)).length === replicas
      await waitFor(`${replicas} replicas`, isDone, { timeoutMs: 60_000 })
      await told(`put k/m ${replicas}`)
    }
    const [{ wanted, regions }] = (await told('replication show k/m')).ranges
    expect([wanted, regions[0]]).toMatchObject([3, { region: EAST, role: 'owner', shards: 1 }])
    expect(await told('replication set k/m --spread zone,rack')).toMatchObject({
      changed: [{ spread: ['zone', 'rack', 'host'] }],
    })
    await waitFor(
      'replicas in sync',
      async () => {
        const replicas: { state: string }[] = (await told('replication list k/m')).replicas
        return replicas.length >= 3 && replicas.every(({ state }) => state === 'in-sync')
      },
      { timeoutMs: 60_000 },
    )
    await told('put k/m 1')
  })

  it('is drained, and leads shards again after the drain has ended', async () => {
    const { leader } = await routed('m')
    const drained = await told(`node drain ${leader}`)
    expect(drained).toMatchObject({ node: leader, duty: 'draining', shardsLed: 0, over: true })
    expect(await nodeStatus(leader)).toBe('draining')
    await routed('m', (now) => now.leader !== leader)
    await told('put k/m 2')
    expect(await told(`node undrain ${leader}`)).toEqual({ node: leader, duty: 'serving' })
    expect(await nodeStatus(leader)).toBe('up')
  })

  it('is decommissioned, and no data is lost', async () => {
    const { leader } = await routed('m')
    const left = await told(`node decommission ${leader}`)
    expect(left).toMatchObject({ node: leader, duty: 'decommissioned', shardsLed: 0, shardsHeld: 0, over: true })
    expect(await nodeStatus(leader)).toBe('decommissioned')
    const name = regionOf(EAST).nodes.find(({ id }) => id === leader)?.processName ?? ''
    await world.kill(name)
    expect(await valueOf('m', EAST)).toBe('2')
    await told('put k/m 3')
    await told(`node drain ${leader}`, 4)
  })

  async function replicasOf(shardId: string): Promise<string[]> {
    const { shards } = await told('shard list k')
    return shards.find((shard: { shardId: string }) => shard.shardId === shardId).replicas
  }

  async function nodeStatus(node: string): Promise<string> {
    const [{ status }] = (await told('status --region us-east')).regions
    return status.nodes.find((each: { nodeId: string }) => each.nodeId === node).status
  }
})

describe('a region', () => {
  it('is restarted by a job whose caller is gone and whose server is killed', async () => {
    const { ranges, regions } = await decided()
    const { nodes, servers } = regionOf(EAST)
    const addresses = [...nodes.map(({ address }) => address), ...servers]
    const starts = () =>
      Promise.all(addresses.map((address) => client.processes.get(address, { timeoutMs: 5000 }).catch(() => undefined)))
    const began = await starts()
    // Only the servers and the oldest node are due, which saves time.
    const oldestMs = Math.min(
      ...began.slice(0, nodes.length).flatMap((each) => (each ? [Number(each.startedWallMs)] : [])),
    )
    const restart = `region restart us-east --job --before ${new Date(oldestMs + 1).toISOString()}`
    const { processes: due, job: none } = await waitFor('a whole region', () => told(`${restart} --dry-run`), {
      timeoutMs: 60_000,
    })
    expect({ none, first: due[0] }).toEqual({ none: null, first: expect.stringMatching(/-n\d$/) })

    const { job } = await told(`${restart} --no-wait`)
    expect((await told(`${restart} --no-wait`, 4)).error.message).toContain(`ops wait ${job.operation}`)
    const progress = async () => (await client.operations.get(job.operation)).note || undefined
    expect(await waitFor('progress', progress, { timeoutMs: 60_000 })).toMatch(/restart|waiting/)
    const driver = await electedServer('job-restart-region')
    await world.kill(driver)
    await world.restart(driver)
    expect((await told(`ops wait ${job.operation} --region ${WEST} --timeout 60s`)).operation.note).toContain(
      'started after',
    )
    const ended = await starts()
    const restarted = began
      .filter((each, at) => each?.startedWallMs !== ended[at]?.startedWallMs)
      .map((each) => each?.id)
    expect(new Set(restarted)).toEqual(
      new Set([...due, ...(driver.startsWith(EAST) ? [driver.slice(EAST.length + 1)] : [])]),
    )
    expect(await decided()).toMatchObject({ ranges, regions })
  })

  it('is restarted one process at a time without a pause of writes, and nobody takes over', async () => {
    const before = await decided()
    await using near = await clientIn(regionOf(EAST))
    await using writer = new SteadyWriter({
      client: near.client,
      keyspace: K,
      key: keyOfText('m'),
      timeoutMs: 10_000,
    })
    const { restarted } = await told('region restart us-east')
    await writer[Symbol.asyncDispose]()
    const ids = restarted.map(({ id }: { id: string }) => id)
    // First the nodes, then the servers.
    expect(ids.slice(-2).toSorted()).toEqual(['us-east-s1', 'us-east-s2'])
    expect(ids.length).toBeGreaterThan(4)
    expect(writer.written.filter(({ code }) => code !== 'ok')).toEqual([])
    expect(await valueOf('m', WEST)).toBe(String(writer.written.length - 1))
    process.stdout.write(
      `restarted: largest gap between writes ${writer.largestGapMs.toFixed(0)} ms, wanted at most 1000 ms\n`,
    )
    // A takeover of a node takes longer, because its lease must run out first.
    expect(writer.largestGapMs).toBeLessThan(NODE_LEASE_MS / 2)
    expect(await decided()).toEqual(before)
    await told('put k/m 3')
    // The node that was restarted last leads nothing until then.
    expect(await told('rebalance us-east')).toMatchObject({ moving: 0, leaders: { toMove: 0 } })
    const [{ status }] = (await told('status --region us-east')).regions
    const led = status.nodes.flatMap((node: { status: string; shardsLed: number }) =>
      node.status === 'up' ? [node.shardsLed] : [],
    )
    expect(Math.max(...led) - Math.min(...led)).toBeLessThanOrEqual(1)
    const { shardId, leader } = await routed('m')
    expect((await told(`explain shard ${shardId}`)).findings[0].says).toContain(`node ${leader}, since epoch`)
    expect((await told(`explain node ${leader}`)).findings[0].says).toContain('up, serving, in zone')
  })

  it('is evacuated even if the command and its server are killed, and a return moves the ranges back', async () => {
    const before = await decided()
    const { transfers } = await told('region evacuate us-east --dry-run')
    expect(transfers).toHaveLength(2)
    expect(transfers).toMatchObject([
      { range: { owner: EAST }, target: WEST, obstacles: [] },
      { range: { owner: EAST }, target: WEST, obstacles: [] },
    ])
    expect(await decided()).toEqual(before)

    // One range can move. The other cannot, because the nodes of its target are paused.
    await told('range standbys k/m --set ap-southeast')
    const asleep = regionOf(ASIA).nodes.map(({ processName }) => processName)
    for (const node of asleep) world.pause(node)
    const evacuation = await evacuateUntilOneMoved()
    try {
      expect(await ownersOf()).toMatchObject({ d: WEST, h: EAST })
      expect((await told('ops list')).operations).toContainEqual(
        expect.objectContaining({ operation: evacuation, kind: 'evacuate', phase: 'running', moved: 1, left: 1 }),
      )
      const server = await electedServer(EVACUATION_ROLE)
      await world.kill(server)
      await world.restart(server)
    } finally {
      for (const node of asleep) world.resume(node)
    }
    await waitFor('the end', async () => (await told(`ops show ${evacuation}`)).operation.ended, {
      timeoutMs: 60_000,
      diagnose: async () => (await meridian(data, 'ops', 'list', '--all')).out,
    })
    expect((await told(`ops show ${evacuation}`)).operation).toMatchObject({ phase: 'done', moved: 2, left: 0 })
    expect(await ownersOf()).toEqual({ '': WEST, d: WEST, h: ASIA, p: ASIA })
    expect(await health(EAST)).toMatchObject({ drained: true, rangesOwned: 0 })
    await told('range transfer k/a --to us-east', 4)
    await told('put k/e 2')

    // A range that was moved by hand stays where it is.
    expect(await told('region return us-east --dry-run')).toMatchObject({ transfers: [{}, {}] })
    const filled = await told('region return us-east')
    expect(filled.left).toEqual([])
    expect(filled.moved.map(({ start }: { start: string }) => start).toSorted()).toEqual(['d', 'h'])
    await told('range transfer k/a --to us-east')
    await told('range standbys k/m --set eu-west')
    expect(await ownersOf()).toEqual({ '': EAST, d: EAST, h: EAST, p: ASIA })
    expect(await health(EAST)).toMatchObject({ drained: false, rangesOwned: 3 })
    expect([await valueOf('a', WEST), await valueOf('e', WEST), await valueOf('m', WEST)]).toEqual(['after', '2', '3'])
  })

  it('gets its ranges back when an upgrade that failed is given up', async () => {
    const [before, next] = [await ownersOf(), '99.0.0']
    expect(await told(`upgrade run us-east --to ${next} --dry-run`)).toMatchObject({
      version: next,
      regions: [{ region: EAST, due: [{ versions: [RELEASE.version] }], kept: [], evacuates: true, staying: 0 }],
      forbids: [],
      byHand: [],
    })
    const { error } = await told(`upgrade run us-east --to ${next} --install false`, 1)
    expect(error.message).toContain('ended with exit code 1')
    expect(Object.values(await ownersOf())).not.toContain(EAST)
    expect(await told('upgrade run us-east --install false')).toEqual({
      version: RELEASE.version,
      upgraded: [],
      left: 0,
    })
    expect(await ownersOf()).toEqual(before)
  })

  it('is failed over by an operator; when it returns, writes that were lost stay in quarantine until they are dropped', async () => {
    const taken = { range: { owner: ASIA, start: 'p' }, target: WEST }
    expect(await told('region what-if ap-southeast')).toMatchObject({
      brake: null,
      ranges: [{ ...taken, byHand: false, unavailableMs: expect.any(Number), shards: 1 }],
      heirs: [{ region: WEST, ranges: 1, nodesUp: 3, nodes: 3 }],
      votersLeft: 2,
      votersNeeded: 2,
    })
    // Otherwise, on a busy machine, others may take over the range first, because the region is silent.
    await told('range policy k/z --failover manual --budget none')
    expect((await told('region what-if ap-southeast')).ranges).toMatchObject([{ ...taken, byHand: true }])
    // The write is not copied to the standby, so only this region will have it.
    await world.lab.links.cutPair(ASIA, WEST)
    await told('put k/z lost --region ap-southeast')
    await killRegion(world, ASIA)
    await world.lab.links.healPair(ASIA, WEST)
    const { regions } = await told('status', 6)
    expect(regions.find((each: { region: string }) => each.region === ASIA)).toMatchObject({ status: null })

    expect((await told('region failover ap-southeast --dry-run')).takes).toMatchObject([
      { range: { owner: ASIA, start: 'p' }, target: WEST, obstacles: [] },
    ])
    const { operation } = await told('region failover ap-southeast --powered-off --reason fire --yes')
    expect(operation).toMatchObject({ kind: 'takeover', source: ASIA, phase: 'done', moved: 1, left: 0 })
    expect(await ownersOf()).toMatchObject({ p: WEST })
    expect(await valueOf('z', WEST)).toBe('0')
    await told('put k/z kept')

    await startRegion(world, ASIA)
    const { shardId } = await routed('z', ({ region }) => region === WEST)
    const listed = await waitFor(
      'the region to report what it had alone',
      async () => {
        const document = JSON.parse((await meridian(data, '--json', 'quarantine', 'list')).out)
        return document.shards?.length > 0 && document.complete === true ? document : undefined
      },
      { timeoutMs: 60_000, everyMs: 500, diagnose: async () => (await meridian(data, 'quarantine', 'list')).out },
    )
    expect(listed.shards).toMatchObject(listed.shards.map(() => ({ region: ASIA, shardId, entries: 1 })))
    expect((await told(`quarantine list --shard ${shardId}`)).entries).toMatchObject([
      { items: [{ key: 'z', value: 'lost' }] },
    ])
    const removal = await told('region remove ap-southeast --dry-run', 4)
    expect(removal.error.message).toContain(`quarantine drop ${shardId}`)
    await told(`quarantine drop ${shardId}`, 2)
    expect(await told(`quarantine drop ${shardId} --yes`)).toMatchObject({ shardId, silent: [] })
    expect(await told('quarantine list')).toEqual({ shards: [], silent: [], pending: [], complete: true })

    const returned = await told('region return ap-southeast')
    expect(returned).toMatchObject({ left: [], moved: [{ start: 'p', source: WEST, target: ASIA }] })
    expect(await valueOf('z', ASIA)).toBe('kept')
  })
})

/** Kills the command as soon as it reports the first moved range. @returns the operation */
async function evacuateUntilOneMoved(): Promise<string> {
  const child = spawn(process.execPath, [MAIN, '--data', data, 'region', 'evacuate', EAST], { stdio: 'pipe' })
  let err = ''
  child.stderr.on('data', (chunk: Buffer) => (err += chunk.toString()))
  try {
    await waitFor('the first range to move', () => err.includes(`: ${EAST} -> ${WEST}`), {
      timeoutMs: 30_000,
      diagnose: () => err,
    })
  } finally {
    child.kill('SIGKILL')
  }
  return /^operation (\S+)$/m.exec(err)?.[1] ?? err
}

function globalStore() {
  const endpoints = [regionOf(WEST).globalEtcd?.clientUrl ?? '']
  return openEtcdStore({ endpoints, clock: systemClock, log: silentLogger })
}

/** The process that carries out evacuations. */
async function electedServer(role: string): Promise<string> {
  await using store = await globalStore()
  // On a busy machine, the store may be electing a leader of its own.
  const { value } = await waitFor(`the leader of ${role}`, () => observeLeader(store, role))
  const region = world.regions.find(({ servers }) => servers.includes(value))
  const [, , servers = []] = processesOf(world, region?.id ?? '')
  return servers[region?.servers.indexOf(value) ?? 0] ?? ''
}

async function health(region: string) {
  const { regions } = await told(`region list --region ${region}`)
  return regions.find((each: { region: string }) => each.region === region)
}

it('without the global tier, writes end with the lease, and continue when it is back', async () => {
  const before = await decided()
  const { leader } = await routed('a')
  await using writers = new AsyncDisposableStack()
  const steady: SteadyWriter[] = []
  for (const [region, key] of [
    [EAST, 'a'],
    [EAST, 'm'],
    [ASIA, 'z'],
  ] as const) {
    const { client: near } = writers.use(await clientIn(regionOf(region)))
    const writer = new SteadyWriter({ client: near, keyspace: K, key: keyOfText(key), timeoutMs: 1000 })
    steady.push(writers.use(writer))
  }
  const newest = () => JSON.stringify(steady.map((writer) => writer.newest))
  await waitFor('writes', () => steady.every((writer) => writer.newest?.code === 'ok'), { diagnose: newest })

  const voters = [EAST, WEST].map((region) => regionOf(region).globalEtcd?.processName ?? '')
  const lostMs = performance.now()
  await Promise.all(voters.map((voter) => world.kill(voter)))
  await waitFor('refusals', () => steady.every((writer) => writer.newest?.code === 'NO_REGION_LEASE'), {
    timeoutMs: 30_000,
    diagnose: newest,
  })
  for (const writer of steady) {
    const sent = writer.written.flatMap(({ sentMs, code }) => (code === 'ok' ? [sentMs - lostMs] : []))
    expect(Math.max(...sent)).toBeGreaterThan(0)
    expect(Math.max(...sent)).toBeLessThan(REGION_LEASE_MS)
  }
  expect(await health(EAST)).toMatchObject({ continuesMs: 0 })
  const { servers, nodes } = await loadProcessConfig(join(data, 'regions', EAST, 'meridian.yaml'))
  const ready = async (place: ProcessPlace | undefined) => {
    const response = await fetch(`http://${place?.metrics}/readyz`)
    return `${response.status} ${await response.text()}`
  }
  expect(await ready(servers[0])).toMatch(/^503 not ready\nwrites of \d+ ranges are refused/)
  expect(await ready(nodes.find(({ id }) => id === leader))).toMatch(/^503 not ready\n.*no valid region lease/)

  await Promise.all(voters.map((voter) => world.restart(voter)))
  await waitFor('writes again', () => steady.every((writer) => writer.newest?.code === 'ok'), {
    timeoutMs: 60_000,
    diagnose: newest,
  })
  // The server may learn of its lease later than the nodes.
  await waitFor('a ready server', async () => (await ready(servers[0])).startsWith('200 ready\n'))
  // It has no writer here, and the next test needs it as a target.
  await waitFor(`the lease of ${WEST}`, async () => (await health(WEST)).continuesMs > 0, { timeoutMs: 60_000 })
  expect(await decided()).toEqual(before)
})

it('a region that is gone for good is removed, and cannot come back by mistake', async () => {
  const refused = JSON.parse((await meridian(data, '--json', 'region', 'remove', ASIA)).out)
  expect(refused.error).toMatchObject({
    code: 'REGION_BUSY',
    message: expect.stringContaining('region evacuate') as unknown,
  })
  await killRegion(world, ASIA)
  await told('region failover ap-southeast --powered-off --yes')
  const { steps } = await told('region remove ap-southeast --dry-run')
  const { done } = await told('region remove ap-southeast')
  expect(done).toEqual(steps)
  expect(await told('region remove ap-southeast')).toEqual({ region: ASIA, done: [] })
  const regionsNow = async () => (await client.operations.regions()).map(({ region }) => region).toSorted()
  expect(await regionsNow()).toEqual([WEST, EAST])
  await told('put k/z 4')

  const [stores, , [server = ''] = []] = processesOf(world, ASIA)
  await Promise.all((stores ?? []).filter((name) => !name.endsWith('-global')).map((name) => world.restart(name)))
  await world.restart(server)
  await waitFor('the server to say why it does not start', () => world.logTail(server).includes('was removed'), {
    timeoutMs: 30_000,
    diagnose: () => world.logTail(server),
  })
  expect(await regionsNow()).toEqual([WEST, EAST])
})
