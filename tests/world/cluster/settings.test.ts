import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MeridianClient } from '@meridian/client'
import { openNatsBus } from '@meridian/feed/nats'
import { silentLogger } from '@meridian/loop'
import { freePorts, startEtcd, startNats, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { meridian } from '../../support/meridian.ts'
import { MAIN } from '../../support/program.ts'

const START_MS_MAX = 60_000

/** One region with two servers. Each is a process with its own configuration file. */
async function startStores() {
  await using started = new AsyncDisposableStack()
  const dir = started.use(await tempDir('settings'))
  const [globalEtcd, regionEtcd, nats] = await Promise.all([startEtcd(), startEtcd(), startNats()])
  for (const each of [globalEtcd, regionEtcd, nats]) started.use(each)
  const addresses = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
  const regions = [{ id: 'eu', displayName: 'EU', servers: addresses }]
  const places = addresses.map((address, at) => ({ id: `s${at + 1}`, listen: address, advertise: address }))

  /** Runs a server whose file has this timing. */
  const start = async (id: string, timing: Record<string, string>) => {
    const file = join(dir.path, `${id}-${Object.values(timing).join('-')}.yaml`)
    const shared = { timing, moratorium: false, leader: { objective: 'mean' }, regions }
    const local = {
      region: 'eu',
      displayName: 'EU',
      zones: ['a'],
      global: { endpoints: globalEtcd.endpoints },
      regional: { endpoints: regionEtcd.endpoints },
      nats: { servers: [nats.url] },
      hosts: {},
      servers: places,
      nodes: [],
    }
    // JSON is YAML.
    await writeFile(file, JSON.stringify({ shared, local }))
    const args = [MAIN, 'server', '--config', file, '--id', id, '--data', join(dir.path, id)]
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    const text = { out: '', err: '' }
    child.stdout.on('data', (chunk: Buffer) => (text.out += chunk.toString()))
    child.stderr.on('data', (chunk: Buffer) => (text.err += chunk.toString()))
    const closed = once(child, 'close')
    const stop = async () => {
      child.kill()
      await closed
    }
    return { file, text, closed, exitCode: () => child.exitCode, [Symbol.asyncDispose]: stop }
  }
  const bus = started.use(await openNatsBus({ servers: [nats.url], name: 'test', log: silentLogger }))
  const clients = addresses.map((address) => started.use(new MeridianClient({ servers: [address], bus })))
  /** The settings as the server at `at` reports them; undefined while it does not serve. */
  const settings = (at: number) => clients[at]?.operations.settings({ timeoutMs: 2000 }).catch(() => undefined)
  const owned = started.move()
  return { addresses, start, settings, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

it('a server uses the stored lease, whatever its file says; a wrong clock offset is refused, and an outdated one logged', async () => {
  await using world = await startStores()
  const serves = (at: number) => async () => (await world.settings(at)) !== undefined
  await using first = await world.start('s1', { regionLease: '9s' })
  await waitFor('the first server serves', serves(0), { timeoutMs: START_MS_MAX, diagnose: () => first.text.err })

  await using refused = await world.start('s2', { maxClockOffset: '900ms' })
  await refused.closed
  expect(refused.exitCode()).toBe(2)
  expect(refused.text.err).toContain(
    `timing.maxClockOffset is 900ms in ${refused.file} and 500ms in the running cluster`,
  )

  const [address = ''] = world.addresses
  const changed = await meridian('', '--server', address, 'config', 'set', 'regionLease', '12s')
  expect(changed).toMatchObject({ code: 0, out: 'regionLease: 9s -> 12s\n', err: '' })
  const shown = await meridian('', '--server', address, 'config', 'show', '--json')
  expect(JSON.parse(shown.out)).toMatchObject({
    revision: expect.any(Number),
    settings: { regionLeaseMs: 12_000, moratorium: false },
    earlier: [{ regionLeaseMs: 9000, moratorium: false }],
  })

  await meridian('', '--server', address, 'config', 'set', 'maxClockOffset', '600ms')
  await using late = await world.start('s2', { regionLease: '20s' })
  await waitFor('the second server serves', serves(1), { timeoutMs: START_MS_MAX, diagnose: () => late.text.err })
  expect(late.text.out + late.text.err).toContain('the configuration file is out of date')
  await waitFor('renewals grant the new length', async () => {
    const told = await world.settings(1)
    return told?.settings.regionLeaseMs === 12_000 && told.leases.some(({ leaseMs }) => leaseMs === 12_000)
  })
}, 180_000)
