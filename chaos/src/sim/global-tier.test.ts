import { readFileSync } from 'node:fs'
import { GLOBAL_MIRROR_PREFIXES, isPayloadRecord, isRunning } from '@meridian/global'
import {
  BackupServiceDefinition,
  DrillServiceDefinition,
  JobServiceDefinition,
  TenantDataServiceDefinition,
  TenantServiceDefinition,
  WebhookServiceDefinition,
} from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ServiceDefinition } from '@meridian/rpc'
import type { Operation } from '@meridian/store'
import { followedKey, keyOfBytes, PAYLOAD_PREFIX, referencedDigest } from '@meridian/topology'
import { expect, test, vi } from 'vitest'
import { storeAsOld } from './cluster/old-cluster.ts'
import { addressOf, KEYSPACE as keyspace } from './cluster/plan.ts'
import { forgettableSignals } from './kernel/forgettable-signals.ts'
import { TenantWorld } from './tenants/tenant-world.ts'
import { waitsOf } from './waits.ts'

vi.setConfig({ testTimeout: 300_000 })

const CALL = { timeoutMs: 10_000 }
const SECRET = `whsec_${Buffer.alloc(32, 's').toString('base64')}`
const [RECEIVER, BUCKET] = ['http://127.0.0.1:1/hook', 's3://bucket/meridian']
const PLACE = { place: 'main', url: BUCKET, encrypted: false, leaveOutRestricted: false, validateOnly: false }
const FOLLOWED = JSON.stringify({ left: ['a-mark'], jobs: [] })
const ERASED = ['acme-corporation', ...Array.from({ length: 45 }, (_, at) => `gone-${100 + at}`)]
const DIGESTS = [
  '/backups/',
  '/drills/',
  '/erasure-secret',
  '/followed/',
  '/job-input/',
  '/webhook-state/',
  '/webhook/',
]

const hex = (tenant: string): string => Buffer.from(tenant).toString('hex')
const text = (value: Uint8Array): string => Buffer.from(value).toString('latin1')

/** All that the global tier may hold. Before you add a key, read docs/internals/records.md: it must say why the key needs consensus. */
const ALLOWED = [
  ['/range/', '/next-range-id', '/opening/', '/deleted/'],
  ['/member/', '/region/', '/store/', '/drain/', '/evacuation/', '/op/', '/journal/', '/budget-hold/', '/synchronous/'],
  [
    '/endless/',
    '/readers/',
    '/takeover-pause',
    '/settings',
    '/restore',
    '/kept-rule/',
    '/job/',
    '/last-placement',
    '/drills',
  ],
  ['/access', '/subject/', '/topology', '/erased/'],
  ['/inc', '/stamp', '/elect/', '/audit', '/trace', '/leader/preference', '/leader/last-move'],
  DIGESTS,
].flat()

const isAllowed = (key: string): boolean =>
  ALLOWED.some((each) => (each.endsWith('/') ? key.startsWith(each) : key === each))
const notAllowed = (records: readonly { readonly key: string }[]): string[] =>
  records.map(({ key }) => key).filter((key) => !isAllowed(key))

test('the manual explains exactly the allowed keys of the global tier, and servers follow no other', () => {
  const page = readFileSync(new URL('../../../docs/internals/records.md', import.meta.url), 'utf8')
  const firstCells = page.slice(0, page.indexOf('## The regional tier')).match(/^\| `[^|]+/gm) ?? []
  const global = firstCells.join().match(/(?<=`)\/[^`<]+/g) ?? []
  expect(global.toSorted()).toEqual(ALLOWED.toSorted())
  expect(ALLOWED.filter(isPayloadRecord)).toEqual(DIGESTS)
  // Servers read the events of cluster version 4 in order to move them.
  expect(notAllowed(GLOBAL_MIRROR_PREFIXES.map((key) => ({ key })))).toEqual(['/events/'])
})

/** Three regions, and one record of each kind that the regions keep. */
async function start(followers = [1, 2]) {
  const world = new TenantWorld(1)
  const { sim, processes, signal } = world
  /** All that the global tier has committed. */
  const written: Operation[] = []
  sim.storeTap = {
    sent: () => {},
    answered: () => {},
    read: () => {},
    decided: (store, { operations }, { committed }) => {
      if (store === 'g' && committed) written.push(...operations)
    },
  }
  const delivered: string[] = []
  processes.postWebhook =
    () =>
    async ({ body }) => {
      delivered.push(JSON.parse(body).type)
      return { status: 200 }
    }
  await world.open([], followers)
  const { answer, eventually } = waitsOf(sim)
  const ask = <Service extends ServiceDefinition>(service: Service, at = 2) =>
    clientOf(service, world.server(at).pool.channel(addressOf(sim.plans[at]?.servers[0] ?? '')))
  const list = async (prefix: string, tier: 'globalStore' | 'regionStore' = 'globalStore', at = 2) =>
    (await eventually(() => world.server(at)[tier].list(prefix, { signal }))).records
  const put = (key: string, value: string) =>
    answer(
      world.server().globalStore.txn({ guards: [], operations: [{ kind: 'put', key, value: Buffer.from(value) }] }),
    )

  const setWebhook = (name: string, at = 0) => {
    const flags = { allowHttp: false, skipPending: false, validateOnly: false }
    const webhook = { name, url: RECEIVER, types: [], secret: SECRET, operation: world.operation(), ...flags }
    return answer(ask(WebhookServiceDefinition, at).setWebhook(webhook, CALL))
  }
  const setPlace = (change = {}, at = 0) =>
    answer(ask(JobServiceDefinition, at).setBackupPlace({ ...PLACE, region: world.region(2), ...change }, CALL))
  const drill = async () => {
    const [drills, operation] = [ask(DrillServiceDefinition, 0), 'drill-0000000a']
    await answer(drills.allowDrills({ allowed: true }, CALL))
    const order = { operation, name: 'calm', region: world.region(0), digest: 'ab'.repeat(32), faults: [] }
    const rest = { otherRegions: [], acceptLoss: false, reason: '', requester: 'ann', dryRun: false }
    await answer(drills.beginDrill({ ...order, ...rest }, CALL))
    await answer(drills.endDrill({ operation, verdict: 'passed', rehearsed: false }, CALL))
    const job = () => [...world.server().globalView.jobs.values()].find(({ kind }) => kind === 'drill')
    await world.until('the end of the drill', () => job() !== undefined && !isRunning(job()))
    expect(job()?.phase).toBe('done')
  }
  /** Its copy makes no progress until `finishJob`. */
  const beginJob = async () => {
    for (const node of world.nodes)
      node.trouble = ({ start: key }) => (keyOfBytes(key) === 'slow' ? { obstacle: 'a row is in the way' } : {})
    const tenants = [{ tenant: 'slow', owner: world.region(2), standbys: [world.region(1)], residency: [], line: 0 }]
    const request = { operation: 'place', keyspace, tenants, validateOnly: false, reason: '', requester: 'ann' }
    await answer(ask(TenantServiceDefinition, 0).placeTenants(request, CALL))
  }
  const finishJob = async () => {
    for (const node of world.nodes) node.trouble = () => ({})
    const job = () => [...world.server().globalView.jobs.values()].find(({ operation }) => operation === 'place')
    await world.until('the end of the job', () => !isRunning(job()))
    return job()?.phase
  }
  const erase = async () => {
    const service = ask(TenantDataServiceDefinition, 0)
    const request = { keyspace, tenant: ERASED[0] ?? '', done: false, validateOnly: false }
    const begun = await answer(service.recordErasure(request, CALL))
    expect(await answer(service.recordErasure({ ...request, done: true }, CALL))).toEqual(begun)
    const others = ERASED.slice(1).map((tenant) => ({ keyspace, tenant, erasedMs: 5 }))
    for (const erasures of [others.slice(0, 40), others.slice(40)])
      await answer(service.restoreErasures({ erasures }, CALL))
    await answer(service.recordTenantRestore({ ...request, tenant: 'kept', checksum: 'ab'.repeat(32) }, CALL))
  }
  /** The audit log has the names, and `/audit` has its last record. */
  const expectNoNames = async () => {
    const records = (await list('/')).filter(({ key }) => key !== '/audit')
    const all = records.map(({ key, value }) => `${key} ${text(value)}`).join()
    for (const tenant of ERASED) expect(all).not.toMatch(new RegExp(`${tenant}|${hex(tenant)}`))
    expect(await list('/erased/')).toHaveLength(ERASED.length)
    const service = ask(TenantDataServiceDefinition)
    const isErased = async (tenant: string) => (await answer(service.locateTenant({ keyspace, tenant }, CALL))).erased
    expect([await isErased('gone-100'), await isErased('kept')]).toEqual([true, false])
  }
  const fill = async () => {
    await erase()
    await setWebhook('pager')
    await setPlace()
    await drill()
    await put(followedKey(keyspace), FOLLOWED)
    await beginJob()
  }

  const backup = async (at = 2) => {
    const service = ask(BackupServiceDefinition, at)
    const { revision } = await eventually(() => service.cutTier({ regional: false, stamp: '' }, CALL))
    const pages = await answer(Array.fromAsync(service.readTier({ regional: false, revision }, { signal })))
    return new Map(pages.flatMap(({ records }) => records).map(({ key, value }) => [key, text(value ?? Buffer.of())]))
  }
  const expectWhole = async (at: number) => {
    const { webhooks } = await answer(ask(WebhookServiceDefinition, at).listWebhooks({}, CALL))
    expect(webhooks).toMatchObject([{ name: 'pager', url: RECEIVER }])
    const { places } = await answer(ask(JobServiceDefinition, at).listBackupPlaces({}, CALL))
    expect(places).toMatchObject([{ place: 'main', url: BUCKET }])
    const tenants = ask(TenantDataServiceDefinition, at)
    const { erasures } = await eventually(() => tenants.listErasures({ keyspace, pageToken: '' }, CALL))
    expect(erasures.map(({ tenant }) => tenant)).toEqual(ERASED)
    const records = await backup(at)
    expect(records.get(`/erased/${keyspace}/${hex('gone-100')}`)).toContain('"erasedMs":5')
    expect(records.get('/backups/main')).toContain(BUCKET)
    expect(records.get(`/drills/${world.region(0)}`)).toContain('passed')
    expect(records.get(followedKey(keyspace))).toBe(FOLLOWED)
    expect(records.has('/erasure-secret')).toBe(false)
    expect([...records.values()].filter((value) => /sha256:|whsec_/.test(value))).toEqual([])
    expect(sim.failures).toEqual([])
  }
  /** The prefixes under which the global tier has digests. */
  const digests = async () => {
    const keys = (await list('/')).flatMap(({ key, value }) => (referencedDigest(value) === undefined ? [] : key))
    return [...new Set(keys.map((key) => key.replace(/(?<=.\/).*/, '')))]
  }
  const helpers = { ask, list, put, setWebhook, setPlace, fill, finishJob, expectWhole, expectNoNames, digests }
  return { world, written, delivered, answer, eventually, ...helpers }
}

test('the regions keep the values, and they survive the loss of the region that wrote them', async () => {
  using _ = forgettableSignals()
  const { world, written, delivered, fill, finishJob, expectWhole, expectNoNames, digests } = await start()
  await fill()
  world.kill(0)
  expect(await digests()).toEqual(DIGESTS)
  const values = written.flatMap((each) => (each.kind === 'put' ? text(each.value) : [])).join()
  for (const secret of [SECRET, RECEIVER]) expect(values).not.toContain(secret)
  for (const told of ['erased', 'tenant-restore']) expect(values).toContain(`"key":"/${told}/${keyspace}`)
  await expectNoNames()
  await world.until('the event of the loss', () => delivered.includes('takeover.ended'))
  await expectWhole(2)
  expect(await finishJob()).not.toBe('move')
  expect(notAllowed(written)).toEqual([])
})

test('a region with a new store gets the values back; a value that all have lost is deleted, and says so', async () => {
  using _ = forgettableSignals()
  // Regions that have all lost their stores would wait for each other to take their ranges.
  const { world, written, ask, answer, list, digests, setWebhook, setPlace } = await start([])
  const tenants = () => ask(TenantDataServiceDefinition)
  const listErasures = () => answer(tenants().listErasures({ keyspace, pageToken: '' }, CALL))
  await setWebhook('pager')
  await setPlace()
  await answer(tenants().restoreErasures({ erasures: [{ keyspace, tenant: 'gone', erasedMs: 5 }] }, CALL))
  await world.pass(1000)
  world.sim.store(world.region(2)).empty()
  await world.pass(20_000)
  expect((await list(PAYLOAD_PREFIX, 'regionStore')).map(({ value }) => text(value)).join()).toContain(SECRET)
  expect(await listErasures()).toMatchObject({ erasures: [{ tenant: 'gone' }], unreadable: 0 })

  // One region is silent, so it may still have them.
  world.kill(0)
  for (const at of [0, 1, 2]) world.sim.store(world.region(at)).empty()
  await world.pass(30_000)
  expect(await list('/webhook/')).toHaveLength(1)
  await expect(answer(ask(WebhookServiceDefinition).listWebhooks({}, CALL))).rejects.toThrow('/webhook/pager')
  await expect(answer(ask(JobServiceDefinition).listBackupPlaces({}, CALL))).rejects.toThrow('/backups/main')
  await expect(listErasures()).rejects.toThrow('/erasure-secret')
  world.start(0)
  await world.until('the deletion', () => world.server().globalView.payloads.stored.length === 0)
  expect(await digests()).toEqual([])
  const audit = written.flatMap((each) => (each.kind === 'put' && each.key === '/audit' ? text(each.value) : []))
  expect(audit).toContainEqual(expect.stringMatching(/no region has the value.*\/webhook\/pager/))
  expect(await listErasures()).toMatchObject({ erasures: [], unreadable: 1 })
  expect(await setWebhook('pager')).toMatchObject({ created: true })
})

test('a restore empties the stores of all regions, but for the values that the cluster keeps', async () => {
  using _ = forgettableSignals()
  const { world, ask, eventually, fill, expectWhole } = await start()
  await fill()
  const before = [0, 1, 2].map((at) => world.server(at))
  await eventually(() => ask(BackupServiceDefinition).beginRestore({ incarnation: 2n, ranges: 0 }, CALL))
  await world.until('the restarts', () => before.every((server, at) => server !== world.server(at)))
  await world.pass(5000)
  await expectWhole(2)
})

test('without a second region, a secret is refused, and another value waits in the global tier', async () => {
  using _ = forgettableSignals()
  const { world, list, setWebhook, setPlace, digests } = await start()
  for (const at of [0, 1]) world.kill(at)
  await expect(setWebhook('pager', 2)).rejects.toThrow('stored in this region and in another one')
  await setPlace({}, 2)
  expect([await list('/webhook'), await digests(), await list(PAYLOAD_PREFIX, 'regionStore')]).toEqual([[], [], []])
  world.start(0)
  await world.pass(60_000)
  expect(await digests()).toEqual(['/backups/'])
})

test('a stopped cluster of version 6 loses nothing, and its values leave the global tier', async () => {
  using _ = forgettableSignals()
  const cluster = await start()
  const { world, delivered, eventually, list, fill, finishJob, expectWhole, digests } = cluster
  await fill()
  const put = (key: string, value: Uint8Array): Operation => ({ kind: 'put', key, value })
  const old: Operation[] = [put(`/tenant-restore/${keyspace}`, Buffer.from('{}'))]
  for (const { key } of await list('/')) {
    if (key.startsWith('/erased/') || key === '/erasure-secret') old.push({ kind: 'delete', key })
    else if (isPayloadRecord(key))
      old.push(put(key, (await eventually(() => world.server().globalStore.get(key)))?.value ?? Buffer.of()))
  }
  for (const tenant of ERASED) {
    const erasure = { keyspace, tenant, erasedMs: 5, state: 'done' }
    old.push(put(`/erased/${keyspace}/${hex(tenant)}`, Buffer.from(JSON.stringify(erasure))))
  }
  const before = [0, 1, 2].map((at) => world.server(at))
  for (const at of [0, 1, 2]) world.kill(at)
  await eventually(() => storeAsOld(world.sim, 6, old))
  for (const at of [0, 1, 2]) world.start(at)
  await world.until('a server', () => before.some((server, at) => server !== world.server(at)))
  // Without the secret, a database would start unchecked, although tenants were erased.
  const first = before.findIndex((server, at) => server !== world.server(at))
  expect(world.server(first).globalView.mirror.get('/erasure-secret')).toBeDefined()
  await world.until('all servers', () => before.every((server, at) => server !== world.server(at)))
  await world.pass(15_000)
  expect(await digests()).toEqual(DIGESTS)
  expect((await list('/')).map(({ value }) => text(value)).join()).not.toContain(SECRET)
  await cluster.expectNoNames()
  expect(notAllowed(await list('/'))).toEqual([])
  for (const at of [0, 1, 2]) await expectWhole(at)
  delivered.length = 0
  expect(await finishJob()).toBe('done')
  await world.until('its event', () => delivered.includes('operation.ended'))
})
