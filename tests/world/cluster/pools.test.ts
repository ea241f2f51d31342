import { spawn, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { MeridianClient } from '@meridian/client'
import type { World } from '@meridian/lab'
import { tempDir, waitFor } from '@meridian/testkit'
import { keyOfText, keyspaceName } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { meridian } from '../../support/meridian.ts'
import { PoolNode } from '../../support/pool-node.ts'
import { clientIn, killRegion, startTestWorld } from '../../support/test-world.ts'

// Reference nodes in three regions, and a node of the pool `shop` in two of them. Each test goes on where the one before has ended.

const MEMBER = fileURLToPath(new URL('../../../examples/fenced-node/member.py', import.meta.url))
const hasGrpc = spawnSync('python3', ['-c', 'import grpc, grpc_tools']).status === 0
const PATIENCE = { timeoutMs: 60_000 }
const opened = new AsyncDisposableStack()
let folder: string
let world: World
let client: MeridianClient
let east: PoolNode
let west: PoolNode

const run = (line: string) => meridian(join(folder, 'world'), ...line.split(' '))
async function said(line: string): Promise<string> {
  const { code, out, err } = await run(line)
  expect(code, `${line}: ${out}${err}`).toBe(0)
  return out
}
/** Of the region that stays. */
const told = async (line: string): Promise<string> => (await run(`${line} --region us-east --json`)).out
const routeOf = (keyspace: string) => client.router.map.route(keyspaceName(keyspace), keyOfText('42'))
const isLedBy = (node: PoolNode): boolean => {
  const result = routeOf('shop')
  return result.ok && result.route.leader === node.id
}

beforeAll(async () => {
  folder = opened.use(await tempDir('pools')).path
  world = opened.use(await startTestWorld(folder, { nodes: [3, 1, 1], servers: [1, 1, 1], moratorium: false }))
  const [first, second] = world.regions
  if (first === undefined || second === undefined) throw new Error('no world')
  east = opened.use(await PoolNode.start(first))
  west = opened.use(await PoolNode.start(second))
  ;({ client } = opened.use(await clientIn(first)))
  const create = 'keyspace create shop --owner us-east --standbys eu-west --pool shop'
  await waitFor('a keyspace in the pool', async () => (await run(create)).code === 0, PATIENCE)
  await said('keyspace create kv --owner us-east')
  await said('range policy shop --max-lag any')
  await said('range open shop/')
  await said('range open kv/ --shards-at 1,2,3,4,5,6,7')
})

afterAll(() => opened.disposeAsync())

it('each keyspace gets only nodes of its pool, and a route names the database', async () => {
  await waitFor('both nodes to have the shard', () => isLedBy(east) && west.shards.size > 0, PATIENCE)
  expect(routeOf('shop')).toMatchObject({ route: { clientAddress: 'us-east-db.test:5432' } })
  expect(await said('route shop/42')).toContain('database us-east-db.test:5432')
  expect(client.router.map.global.ranges.list()).toMatchObject([
    { keyspace: 'kv' },
    { pool: 'shop', integerKeys: true },
  ])
  for (const node of [east, west])
    expect([...node.shards.values()]).toMatchObject([{ keyspace: 'shop', replicas: [{ nodeId: node.id }] }])
})

it.each([
  ['keyspace create other --owner us-east --pool shops', 'us-east has no node of pool shops'],
  ['range transfer shop/ --to ap-southeast', 'ap-southeast has no node of pool shop'],
  ['replication set shop/ --standbys eu-west,ap-southeast', 'ap-southeast has no node of pool shop'],
  ['replication set shop/ --replicas 3', 'keep one replica of each shard'],
  ['shard split shop/5', 'cannot cut a shard in two'],
  ['node drain us-east-db', 'keep one replica of each shard'],
  ['get shop/42', 'connect to its proxy, or to us-east-db.test:5432'],
  ['put shop/42 x', 'connect to its proxy, or to us-east-db.test:5432'],
  ['range policy kv/ --max-lag 15s', 'do not tell how far a standby is behind'],
])('%s is refused', async (line, why) => {
  const { code, out, err } = await run(line)
  expect((out + err).replaceAll(/\s+/g, ' ')).toContain(why)
  expect(code).not.toBe(0)
})

it('a deletion does not claim to delete the data of a pool', async () => {
  expect(await said('keyspace delete shop --dry-run')).toContain('The nodes of pool shop decide about the data')
})

it('a backup says what it leaves out, and is sound', async () => {
  const made = JSON.parse(await said(`backup create --to ${folder}/backups --json`))
  expect(made).toMatchObject({ ranges: 1, lostRanges: [], leftOut: [{ keyspace: 'shop', pool: 'shop' }] })
  expect(await said(`backup verify ${folder}/backups/${made.backup}`)).toContain('left out: the data of keyspace shop')
})

it.skipIf(!hasGrpc)(
  'the example in Python joins the cluster, and takes writes (needs python3 with grpcio-tools)',
  async () => {
    const servers = world.regions[0]?.servers.map((server) => server.replace(/.*:/, '127.0.0.1:')).join() ?? ''
    const python = spawn('python3', [
      '-B',
      MEMBER,
      '--id',
      'py1',
      '--servers',
      servers,
      '--file',
      join(folder, 'py1.db'),
    ])
    opened.defer(() => void python.kill())
    await waitFor(
      'its pool',
      async () => (await run('keyspace create pets --owner us-east --pool python')).code === 0,
      PATIENCE,
    )
    await said('range open pets/')
    const isWritten = async (): Promise<boolean> => {
      const result = routeOf('pets')
      if (!result.ok) return false
      const { clientAddress, shardId, token } = result.route
      const headers = { 'meridian-token': `g${token.generation}.e${token.epoch}` }
      return (await fetch(`http://${clientAddress}/shards/${shardId}/keys/42`, { method: 'PUT', headers, body: 'x' }))
        .ok
    }
    await waitFor('a write', isWritten, PATIENCE)
  },
)

it('a transfer tells the progress and the obstacle of its copy, and freezes when the target is close in time', async () => {
  const usual = west.asStandby
  west.asStandby = () => ({
    installing: true,
    copiedBytes: 2n ** 28n,
    totalBytes: 2n ** 30n,
    obstacle: 'table t\nis missing',
  })
  await said('range transfer shop/ --to eu-west --no-wait --operation move')
  const note = /copying to eu-west: 25 %; shard \d+\.0: table t is missing/
  await waitFor('the note', async () => note.test(await told('ops show move')), PATIENCE)
  west.asStandby = (shard) => ({ ...usual(shard), ...(shard.ownerToken?.epoch === 1n && { lastIndex: 1n }) })
  await waitFor('the new owner', () => isLedBy(west), PATIENCE)
})

it('what-if and tax tell of a synchronous standby', async () => {
  const usual = east.asStandby
  east.asStandby = (shard) => ({ ...usual(shard), synchronous: true })
  await waitFor(
    'what-if',
    async () => (await told('region what-if eu-west')).includes('its synchronous standby'),
    PATIENCE,
  )
  const price =
    /each commit in shop waits for one round trip from eu-west to its synchronous standby us-east: at least \d/
  await waitFor('tax', async () => price.test((await run('tax')).out.replaceAll(/\s+/g, ' ')), PATIENCE)
  east.asStandby = usual
})

it('a standby beyond the lag limit does not take over, until it has what the lost owner wrote', async () => {
  const usual = east.asStandby
  await said('range policy shop/ --max-lag 15s')
  const sinceMs = Date.now() - 60_000
  east.asStandby = (shard) => ({ ...usual(shard), behindMs: Date.now() - sinceMs })
  const why = 'us-east is further behind than the lag limit of 15'
  // No real copy goes back in time. So whoever decides the takeover must have seen this one.
  for (const region of ['us-east', 'ap-southeast']) {
    const forecast = async () => (await run(`region what-if eu-west --region ${region} --json`)).out
    await waitFor(`what-if in ${region}`, async () => (await forecast()).includes(why), PATIENCE)
  }
  expect(JSON.parse(await told('region what-if eu-west')).ranges).toMatchObject([{ target: 'us-east', byHand: true }])

  const lostMs = Date.now()
  await Promise.all([killRegion(world, 'eu-west'), west[Symbol.asyncDispose]()])
  await waitFor('the note of the takeover', async () => (await told('ops list')).includes(why), {
    ...PATIENCE,
    diagnose: async () => (await told('ops list')) + (await told('region list')),
  })
  expect(await told('status')).toContain('would not be taken over automatically (shop/')
  expect(isLedBy(east)).toBe(false)

  // It is far behind the present, and has all that the owner wrote.
  east.asStandby = (shard) => ({ ...usual(shard), behindMs: Date.now() - lostMs })
  await waitFor('the takeover', () => isLedBy(east), PATIENCE)
})

it('lost transactions are listed as text, JSON and SQL', async () => {
  const [shard = ''] = east.shards.keys()
  const transaction = {
    id: '731',
    committedWallMs: 86_400_000,
    document: '{"rows":1}',
    sql: 'DELETE FROM t WHERE id = 1;',
  }
  const entry = { index: 7n, token: { generation: 1n, epoch: 1n }, session: '', items: [] }
  east.quarantine = [{ entry, transaction, committed: true, supersededBy: 2n, remains: false }]
  const list = `quarantine list --shard ${shard}`
  expect(JSON.parse(await told(list)).entries).toMatchObject([{ transaction: { id: '731', document: { rows: 1 } } }])
  expect(await said(`${list} --region us-east`)).toMatch(/1970-01-02T00:00:00.000Z +731 +DELETE FROM t/)
  expect(await said(`${list} --region us-east --sql`)).toContain('BEGIN;\nDELETE FROM t WHERE id = 1;\nCOMMIT;')
})
