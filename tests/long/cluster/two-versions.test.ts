import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { claimsOn, eventsOf, judge, mergeHistories } from '@meridian/chaos'
import type { HistoryEvent, JudgedClaim } from '@meridian/chaos'
import { HostRegion } from '@meridian/chaos/drills'
import type { HostClient, Program } from '@meridian/chaos/drills'
import { connect } from '@meridian/client'
import { loadProcessConfig } from '@meridian/deploy'
import { TenantDataServiceDefinition } from '@meridian/protocol'
import { freeBasePort, freePort, tempDir, thisMachine, waitFor } from '@meridian/testkit'
import { RELEASE } from '@meridian/topology'
import { Webhook } from 'standardwebhooks'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { pinnedNode } from '../../../tools/released/pinned-node.ts'
import { HOST_NAMES, HostWorld, KEYSPACE, PREFIXES } from '../../support/host-world.ts'
import { previousRelease, whyNoPreviousRelease } from '../../support/previous-release.ts'
import { sourceMainOf, THIS_SOURCE } from '../../support/program.ts'
import { startReceiver } from '../../support/webhook-receiver.ts'
import type { WebhookReceiver } from '../../support/webhook-receiver.ts'

// Runs the previous release and this source in one world, under writes, with the commands of docs/operating/upgrade.md.

const PATIENCE_MS = 120_000
const TEST_MS_MAX = 400_000
/** The claims of the demo about what clients were told. */
const CLAIMS = new Set(['no-loss', 'declared', 'log-order', 'sample'])
/** This source with a format of its own, so that every release has something to finalize. */
const NEW: Program = {
  ...THIS_SOURCE,
  env: { NODE_OPTIONS: `--import=${new URL('../../support/next-format.ts', import.meta.url).href}` },
}
const [EAST, WEST, ASIA] = ['us-east', 'eu-west', 'ap-southeast'] as const
/** Nothing backs up to it, so it need not exist. */
const BUCKET = 's3://old-bucket/meridian'
const ERASURE = { keyspace: KEYSPACE, tenant: 'erased-corporation', erasedMs: 5 }

const missing = await whyNoPreviousRelease()
const opened = new AsyncDisposableStack()
const writers = new Map<string, HostClient>()
let OLD: Program
let world: HostWorld
let observer: HostClient
let receiver: WebhookReceiver
let secret: string

describe.skipIf(missing !== '')(`two versions side by side${missing}`, { timeout: TEST_MS_MAX }, () => {
  beforeAll(async () => {
    const folder = opened.use(await tempDir('versions'))
    const home = await previousRelease()
    OLD = { home, main: sourceMainOf(home), node: await pinnedNode('node') }
    const hosts = HOST_NAMES.map(thisMachine)
    const basePort = await freeBasePort()
    world = opened.use(await HostWorld.start(folder.path, hosts, { program: OLD, basePort }))
    observer = opened.use(world.client('observe', world.region(EAST)))
    await waitFor('the ranges to be open', () => eventsOf(observer.events, 'act').length > 0, {
      timeoutMs: PATIENCE_MS,
      giveUp: observer.failed,
    })
    // One client runs the old version. It must understand what new processes write.
    for (const region of world.regions) {
      const program = region.id === ASIA ? OLD : THIS_SOURCE
      writers.set(region.id, opened.use(world.client('write-and-read', region, 'first', program)))
    }
    await served([EAST, WEST, ASIA])
  }, TEST_MS_MAX)

  afterAll(async () => {
    await opened.disposeAsync()
  })

  it('the previous release stores a webhook, a backup place and an erased tenant', async () => {
    const east = world.region(EAST)
    receiver = opened.use(await startReceiver())
    secret = JSON.parse((await told(east, '--json', 'webhooks', 'set', 'pager', receiver.url)).out).secret
    await told(east, 'backup', 'place', 'set', 'main', BUCKET, '--in', WEST)
    await withTenants(east, (tenants) => tenants.restoreErasures({ erasures: [ERASURE] }))
  })

  it('a region is upgraded as the guide says, while other regions run the previous release', async () => {
    const west = world.region(WEST)
    await told(west, 'region', 'evacuate', WEST)
    expect(ownerOf('h')).not.toBe(WEST)
    await upgrade(west)
    await told(west, 'region', 'return', WEST)
    await waitFor('the range to be back', () => ownerOf('h') === WEST, { timeoutMs: PATIENCE_MS, diagnose })
    expect((await told(west, 'status')).out).toContain('versions differ')
    expect(await west.meridian('upgrade', 'finalize')).toMatchObject({
      code: 2,
      err: expect.stringContaining(`server ${world.region(EAST).options.servers[0]} of ${EAST}`),
    })
  })

  it('ranges are transferred from each version to the other', async () => {
    await told(world.region(WEST), 'range', 'transfer', `${KEYSPACE}/h`, '--to', ASIA)
    await told(world.region(ASIA), 'range', 'transfer', `${KEYSPACE}/h`, '--to', WEST)
    await served([EAST, WEST, ASIA])
  })

  it('the new version takes over from a region of the old version, and its shards fail over to other leaders', async () => {
    const [east, west] = [world.region(EAST), world.region(WEST)]
    {
      await using _ = await frozen(west, await leaderOf(west))
      await east.down('SIGKILL')
      await waitFor('a takeover', () => ownerOf('a') === WEST, { timeoutMs: PATIENCE_MS, diagnose })
      await served([ASIA])
    }
    await upgrade(east)
  })

  it('the old version takes over from a region of the new version, and its shards fail over to other leaders', async () => {
    const [west, asia] = [world.region(WEST), world.region(ASIA)]
    {
      const all = [`${WEST}-s1`, ...[1, 2, 3].map((node) => `${WEST}-n${node}`)]
      await using _ = await frozen(asia, await leaderOf(asia))
      await using __ = await frozen(west, ...all)
      await waitFor('a takeover', () => ownerOf('h') === ASIA, { timeoutMs: PATIENCE_MS, diagnose })
      // The range of `a` has no new owner yet: its standby `EAST` has only just come back.
      await served([EAST], ['h', 'p'])
    }
    await served([WEST])
  })

  it('after the upgrade is finalized, the previous release is refused', async () => {
    const asia = world.region(ASIA)
    // Clients must be upgraded first.
    await writers.get(ASIA)?.[Symbol.asyncDispose]()
    await upgrade(asia)
    const status = async () => (await told(asia, 'upgrade', 'status')).out
    await waitFor('every process to be ready', async () => (await status()).includes('every process is ready'), {
      timeoutMs: PATIENCE_MS,
      everyMs: 500,
      diagnose: status,
    })
    const raised = `^cluster version: \\d+ -> ${RELEASE.format + 1}`
    expect((await told(asia, 'upgrade', 'finalize', '--dry-run')).out).toMatch(
      new RegExp(`${raised} \\(not changed\\)\n$`),
    )
    expect((await told(asia, 'upgrade', 'finalize')).out).toMatch(new RegExp(`${raised}\n$`))
    await served([EAST, WEST])
    for (const [kind, id] of [
      ['server', `${ASIA}-s1`],
      ['node', `${ASIA}-n1`],
    ] as const) {
      expect(await startedBeside(asia, OLD, kind, id)).toMatchObject({
        code: 2,
        err: expect.stringContaining('is too old for this'),
      })
    }
  })

  it('the global tier no longer has their values, and each region still has them', async () => {
    const values = [secret, BUCKET, ERASURE.tenant, Buffer.from(ERASURE.tenant).toString('hex')]
    const left = async () => {
      const stored = await world.globalRecords()
      return values.filter((value) => stored.includes(value))
    }
    await expect.poll(left, { timeout: PATIENCE_MS, interval: 500 }).toEqual([])
    for (const region of world.regions) {
      await told(region, 'webhooks', 'test', 'pager')
      expect((await told(region, 'backup', 'place', 'list')).out).toContain(BUCKET)
      const listed = await withTenants(region, (tenants) => tenants.listErasures({ keyspace: KEYSPACE, pageToken: '' }))
      expect(listed.erasures).toEqual([ERASURE])
    }
    // Only recent signatures are valid, so the events of the earlier steps are left out.
    const tests = receiver.got.filter(({ body }) => body.includes('webhook.test'))
    expect(tests.map(({ body, headers }) => new Webhook(secret).verify(body, headers))).toHaveLength(3)
  })

  it('every acknowledged write can be read', async () => {
    await Promise.all([...writers.values()].map((writer) => writer[Symbol.asyncDispose]()))
    let verdicts: readonly JudgedClaim[] = []
    await waitFor(
      'valid verdicts',
      async () => {
        const all = mergeHistories([history(), await world.client('read-all', world.region(EAST)).ended()])
        const claims = claimsOn(KEYSPACE).filter(({ name }) => CLAIMS.has(name))
        verdicts = judge(claims, new Set(claims.flatMap(({ needs }) => needs)), all)
        return verdicts.every(({ verdict }) => verdict === 'valid')
      },
      { timeoutMs: 60_000, everyMs: 1000, diagnose: () => JSON.stringify(verdicts, undefined, 2) },
    )
  })
})

/**
 * Restarts a region with this source. Rendering comes first: otherwise the region may be silent for so long that others
 * take over its ranges.
 */
async function upgrade(region: HostRegion): Promise<void> {
  region.program = NEW
  await world.render([region])
  await region.down()
  await region.up()
}

/** Pauses processes of a region. They neither answer nor end until the result is disposed. */
async function frozen(region: HostRegion, ...names: readonly string[]): Promise<AsyncDisposable> {
  const signal = (what: NodeJS.Signals) => Promise.all(names.map((name) => region.signal(name, what)))
  await signal('SIGSTOP')
  return {
    async [Symbol.asyncDispose]() {
      await signal('SIGCONT')
    },
  }
}

/** Starts a process of the region a second time, with another version and its own port, and waits until it ends. */
async function startedBeside({ options }: HostRegion, program: Program, kind: 'server' | 'node', id: string) {
  const file = join(options.regionsDir, options.id, 'meridian.yaml')
  const { servers, nodes } = await loadProcessConfig(file)
  const place = [...servers, ...nodes].find((each) => each.id === id)
  if (place === undefined) throw new Error(`${file} has no ${id}`)
  const beside = join(options.dataDir, `${kind}.yaml`)
  // The monitoring ports are in use.
  const text = (await readFile(file, 'utf8')).replaceAll(/^ +metrics: .*\n/gm, '')
  await writeFile(beside, text.replaceAll(place.listen, `127.0.0.1:${await freePort()}`))
  const data = join(options.dataDir, `${kind}-beside`)
  return new HostRegion(options, program).meridian(kind, '--config', beside, '--id', id, '--data', data)
}

/** The node that leads a shard of the region. */
async function leaderOf(region: HostRegion): Promise<string> {
  const { out } = await told(region, '--json', 'shard', 'list', KEYSPACE)
  const { shards } = JSON.parse(out) as {
    readonly shards: readonly { readonly region: string; readonly leader: string }[]
  }
  const led = shards.find((shard) => shard.region === region.id)
  if (led === undefined) throw new Error(`${region.id} leads nothing: ${out}`)
  return led.leader
}

/** Runs a command with the version of the region, on its host. */
async function told(region: HostRegion, ...args: readonly string[]) {
  const ended = await region.meridian(...args)
  expect({ args, ...ended }).toMatchObject({ code: 0 })
  return ended
}

async function withTenants({ options }: HostRegion, call) {
  await using client = await connect({ servers: options.servers, timeoutMs: PATIENCE_MS })
  return await call(client.calls.of(TenantDataServiceDefinition, { timeoutMs: PATIENCE_MS }))
}

const history = (): HistoryEvent[] => mergeHistories([observer, ...writers.values()].map(({ events }) => events))

/** Waits until clients of these regions have written to the ranges of these prefixes after this call. */
async function served(regions: readonly string[], prefixes: readonly string[] = PREFIXES): Promise<void> {
  const from = Number(process.hrtime.bigint())
  const isServed = (region: string): boolean => {
    const written = eventsOf(writers.get(region)?.events ?? [], 'write').filter(
      ({ status, t0 }) => status === 'ok' && t0 > from,
    )
    return prefixes.every((prefix) => written.some(({ key }) => key.startsWith(`${prefix}/`)))
  }
  await waitFor(`writes of ${regions.join(', ')}`, () => regions.every(isServed), { timeoutMs: PATIENCE_MS, diagnose })
}

/** The owner of the range of a key, as G has committed it. */
function ownerOf(key: string): string | undefined {
  const commits = eventsOf(observer.events, 'g.commit')
  return commits.findLast(({ start, end }) => start <= key && (end === '' || key < end))?.owner
}

function diagnose(): string {
  const newest = ({ events, failed }: HostClient) => failed() ?? JSON.stringify(eventsOf(events, 'write').slice(-3))
  return [JSON.stringify(PREFIXES.map(ownerOf)), ...[...writers.values()].map(newest)].join('\n')
}
