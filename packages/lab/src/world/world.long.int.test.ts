import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import type { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { childrenOf, identityOf, isAlive, loadRegionFolder } from '@meridian/deploy'
import type { ProcessIdentity } from '@meridian/deploy'
import { commitFloorMs } from '@meridian/tax'
import { freeBasePort, tempDir, waitFor } from '@meridian/testkit'
import { regionId } from '@meridian/topology'
import { z } from 'zod'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

import { NatsTextClient } from '../../test/nats-text-client.ts'
import { occupyTwo, startTestWorld, testWorldOptions } from '../../test/start-test-world.ts'
import { calibrationBoundMs } from '../calibrate.ts'
import { labs } from '../commands/labs.ts'
import { DoorClient } from '../faults/door-client.ts'
import { wanHost } from '../wan-name.ts'
import { openMembers } from './etcd-leader.ts'
import { globalLeader, moveGlobalLeader } from './global-leader.ts'
import { startWorld } from './start-world.ts'
import type { WorldProgress } from './progress.ts'
import { MARKER_FILE } from './world-folder.ts'
import type { World, WorldRegion } from './world.ts'

const [EAST, WEST, ASIA] = ['us-east', 'eu-west', 'ap-southeast']
const stack = new AsyncDisposableStack()
const events: WorldProgress[] = []
let dataDir: string
let world: World

beforeAll(async () => {
  dataDir = join(stack.use(await tempDir('meridian-world-')).path, 'world')
  world = stack.use(
    await startTestWorld({ ...testWorldOptions(dataDir, 0), progress: (event) => void events.push(event) }),
  )
})

afterAll(async () => {
  await stack.disposeAsync()
})

function region(id: string): WorldRegion {
  const found = world.regions.find((each) => each.id === id)
  if (found === undefined) throw new Error(`no region ${id}`)
  return found
}

describe('a world of three regions with only etcd and NATS', () => {
  test('reports each step of its start with its duration', () => {
    const ended = events.flatMap((event) => (event.kind === 'end' ? [event.step] : []))
    expect(ended).toEqual(['folder', 'ports', 'render', 'wan', 'calibrate', 'canary', 'regions', 'leader'])
    for (const { nominalMs, minMs } of world.calibration.rows) {
      expect(minMs).toBeGreaterThanOrEqual(nominalMs)
      expect(minMs).toBeLessThanOrEqual(nominalMs + calibrationBoundMs(nominalMs))
    }
    expect(events.filter((event) => event.kind === 'canary')).toHaveLength(3)
    for (const event of events) {
      if (event.kind === 'end') process.stdout.write(`${event.step}: ${event.text}, ${Math.round(event.tookMs)} ms\n`)
    }
  })

  test('gives each process a unique name, and writes the addresses for clients to world.json', async () => {
    expect(world.processes().map(({ name, state }) => `${name} ${state}`)).toEqual(
      [EAST, WEST, ASIA].flatMap((id) => ['etcd-global', 'etcd-1', 'nats'].map((kind) => `${id}/${kind} ready`)),
    )
    const path = join(dataDir, 'world.json')
    expect((await stat(path)).mode & 0o777).toBe(0o600)
    const file = z
      .object({ pid: z.int(), regions: z.array(z.object({ id: z.string(), proxy: z.string() })) })
      .parse(JSON.parse(await readFile(path, 'utf8')))
    expect(file.pid).toBe(process.pid)
    expect(file.regions.map(({ id, proxy }) => [id, proxy])).toEqual(world.regions.map(({ id, proxy }) => [id, proxy]))
    expect(world.logTail(`${EAST}/nats`)).toContain('Server is ready')
    expect(() => world.logTail('nobody')).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
  })

  test('refuses a second world in the same folder, and nothing changes', async () => {
    const before = await readFile(join(dataDir, 'world.json'), 'utf8')
    const second = startWorld({ ...testWorldOptions(dataDir, await freeBasePort()), fresh: true })
    await expect(second).rejects.toMatchObject({ code: 'WORLD_IN_USE' })
    expect(await readFile(join(dataDir, 'world.json'), 'utf8')).toBe(before)
  })

  test('moves the leader of G where it is asked to, and no commit is faster than its floor', async () => {
    const ids = world.regions.map((each) => each.id)
    for (const leader of [ASIA, EAST]) {
      const tookMs = await moveGlobalLeader(world, leader)
      expect(await globalLeader(world)).toBe(leader)
      const lines = [`leader moved to ${leader} in ${Math.round(tookMs)} ms`]
      for (const { id, globalEtcd } of world.regions) {
        const samplesMs: number[] = []
        await using store = await openMembers([globalEtcd ?? { clientUrl: '' }], 10_000)
        // A put that reaches a voter while the leadership moves may get no answer. This is allowed, and the put is no
        // sample.
        await waitFor(
          `three answers under ${leader}`,
          async () => {
            await moveGlobalLeader(world, leader)
            const begunMs = performance.now()
            await store.txn({ guards: [], operations: [{ kind: 'put', key: 'k', value: Buffer.from('v') }] })
            const tookMs = performance.now() - begunMs
            if ((await globalLeader(world)) === leader) samplesMs.push(tookMs)
            return samplesMs.length === 3
          },
          { timeoutMs: 90_000 },
        )
        const floorMs = commitFloorMs(id, leader, ids, world.matrix.emulatedRttMs)
        lines.push(`client ${id}: floor ${floorMs}, ${samplesMs.map((ms) => Math.round(ms)).join(' ')} ms`)
        expect(Math.min(...samplesMs), lines.join('\n')).toBeGreaterThanOrEqual(floorMs)
      }
      process.stdout.write(`${lines.join('\n')}\n`)
    }
    await expect(moveGlobalLeader(world, 'mars')).rejects.toMatchObject({ code: 'REGION_UNKNOWN' })
  })

  test('sends NATS messages between regions only over the emulated links, also after a cut, a refusal and a heal', async () => {
    using publisher = await NatsTextClient.connect(region(EAST).nats[0] ?? '')
    using subscriber = await NatsTextClient.connect(region(ASIA).nats[0] ?? '')
    await subscriber.subscribe('test')
    const diagnose = () => `${world.logTail(`${EAST}/nats`)}\n---\n${world.logTail(`${ASIA}/nats`)}`
    let sent = 0
    const arrives = async (what: string) => {
      const prefix = `${what}-`
      await waitFor(
        `a message ${what}`,
        async () => {
          await publisher.publish('test', `${prefix}${sent++}`)
          return subscriber.received.some((word) => word.startsWith(prefix))
        },
        { timeoutMs: 60_000, everyMs: 100, diagnose },
      )
    }
    const forward = await gatewayPort(EAST, ASIA)
    await arrives('before')
    expect((await outbound(EAST, ASIA)).port).toBe(forward)

    // A black hole: the gateway accepts published messages, and they are lost.
    await world.lab.links.cutPair(EAST, ASIA)
    const handed = (await outbound(EAST, ASIA)).outMsgs
    for (let i = 0; i < 5; i++) await publisher.publish('test', `hole-${i}`)
    await waitFor(
      'the gateway to have sent into the hole',
      async () => {
        return (await outbound(EAST, ASIA)).outMsgs >= handed + 5
      },
      { timeoutMs: 60_000, diagnose },
    )
    await world.lab.links.healPair(EAST, ASIA)
    await arrives('healed')

    // Now the connection ends and the gateway connects again. It must not bypass the link with an address from gossip.
    await world.lab.links.cutPair(EAST, ASIA, 'refuse')
    const refused = () => occurrences(diagnose(), '127.0.0.1:1:')
    const triedBefore = refused()
    await waitFor('the gossiped address to have been tried', () => refused() > triedBefore, {
      timeoutMs: 60_000,
      diagnose,
    })
    for (let i = 0; i < 5; i++) await publisher.publish('test', `refused-${i}`)
    await world.lab.links.healPair(EAST, ASIA)
    await arrives('again')
    expect((await outbound(EAST, ASIA)).port).toBe(forward)
    expect(subscriber.received.filter((word) => /^(hole|refused)-/.test(word))).toEqual([])
  })

  test('reports a killed process, does not restart it, and starts it again when asked', async () => {
    const name = `${WEST}/etcd-1`
    const exits: string[] = []
    const forget = world.onExit((exit) => exits.push(`${exit.name} ${exit.region} ${exit.exit}`))
    await world.kill(name)
    expect(exits).toEqual([`${name} ${WEST} SIGKILL`])
    expect(world.processes().find((each) => each.name === name)).toMatchObject({ state: 'dead', pid: undefined })
    forget()
    await world.restart(name)
    world.pause(name)
    expect(world.processes().find((each) => each.name === name)?.state).toBe('paused')
    world.resume(name)
    expect(world.processes().find((each) => each.name === name)?.state).toBe('ready')
  })

  const never = new AbortController().signal
  const statesOf = (id: string) => world.processes().flatMap((each) => (each.region === id ? [each.state] : []))

  test('keeps killed what another fault still holds, and ends a fault with its connection', async () => {
    const nats = { region: regionId(WEST), process: 'nats' } as const
    const paused = await labs.faults(dataDir)({ kind: 'pause', region: regionId(WEST) }, 3_600_000, never)
    expect(statesOf(WEST)).toEqual(['paused', 'paused', 'paused'])
    {
      using door = await DoorClient.open(dataDir)
      const order = { do: 'begin', fault: { kind: 'kill', ...nats }, held: true } as const
      expect((await door.ask(order, never)).hit).toEqual([`${WEST}/nats`])
      await paused.end(never)
      await paused.end(never)
      expect(statesOf(WEST)).toEqual(['ready', 'ready', 'dead'])
      await expect(door.ask({ do: 'heal', link: { region: regionId('mars') } }, never)).rejects.toMatchObject({
        code: 'REGION_UNKNOWN',
      })
    }
    await waitFor('NATS to run again', () => statesOf(WEST).every((state) => state === 'ready'))
    expect(world.faults.status().faults).toEqual([])
  })

  test('drops the bytes of one direction only', async () => {
    const heard: string[] = []
    const accepted = Promise.withResolvers<Socket>()
    await using server = createServer(accepted.resolve).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = z.object({ port: z.int() }).parse(server.address())
    const east = connect(Number(new URL(world.lab.egressUrl(EAST)).port), '127.0.0.1')
    east.write(`CONNECT ${wanHost(WEST)}:${port} HTTP/1.1\r\n\r\n`)
    await once(east, 'data')
    const west = await accepted.promise
    for (const socket of [east, west]) socket.on('data', (bytes) => heard.push(String(bytes)))
    const link = { region: regionId(WEST), from: regionId(EAST) }
    const cut = await world.faults.begin({ kind: 'cut', direction: 'in', ...link })
    east.write('in')
    west.write('out')
    await waitFor('the way out to work', () => heard.length > 0)
    const closed = Promise.all([once(east, 'close'), once(west, 'close')])
    await cut.end(never)
    await closed
    expect(heard).toEqual(['out'])
  })

  test('fills the disk of a process, also for its next run', async () => {
    const name = `${WEST}/nats`
    const limit = () =>
      readFileSync(`/proc/${world.processes().find((each) => each.name === name)?.pid}/limits`, 'latin1')
    const full = await world.faults.begin({ kind: 'fill-disk', region: regionId(WEST), id: 'nats' })
    await world.restart(name)
    expect(limit()).toMatch(/Max file size +0 /)
    await full.end(never)
    expect(limit()).not.toMatch(/Max file size +0 /)
  })

  test('stops all processes, can be stopped twice, and has its data at the next start', async () => {
    world.pause(`${WEST}/nats`)
    const pids = pidsOf(world).map(identityOf)
    const begunMs = performance.now()
    await Promise.all([world.stop(), world.stop()])
    process.stdout.write(`stopped in ${Math.round(performance.now() - begunMs)} ms\n`)
    expect(pids.filter(isAlive)).toEqual([])
    await expect(stat(join(dataDir, 'world.json'))).rejects.toMatchObject({ code: 'ENOENT' })
    await expect(DoorClient.open(dataDir)).rejects.toThrow('no lab is running')

    const before = testWorldOptions(dataDir, basePortOf(world))
    // It began without TLS, so it stays without.
    const options = { ...before, insecure: false, only: ['etcd' as const], calibrationSamples: 1 }
    await using again = await startWorld(options)
    await using store = await openMembers([again.regions[0]?.globalEtcd ?? { clientUrl: '' }], 10_000)
    // A member of etcd opens its port before it serves clients.
    const { stored } = await waitFor('this voter answers', async () => ({ stored: await store.get('k') }), {
      timeoutMs: 60_000,
    })
    expect(Buffer.from(stored?.value ?? []).toString()).toBe('v')
    expect(again.processes()).toHaveLength(6)
  })
})

async function outbound(from: string, to: string): Promise<{ port: number; outMsgs: number }> {
  const { data } = await loadRegionFolder(join(dataDir, 'regions', from))
  const answer = await fetch(`http://${data?.nats?.monitor}/gatewayz`)
  const schema = z.object({
    outbound_gateways: z.record(z.string(), z.object({ connection: z.object({ port: z.int(), out_msgs: z.int() }) })),
  })
  const connection = schema.parse(await answer.json()).outbound_gateways[to]?.connection
  return { port: connection?.port ?? 0, outMsgs: connection?.out_msgs ?? 0 }
}

/**
 * The port at which `from` connects to the gateway of `to`, by its configuration. It belongs to a forward of the lab.
 */
async function gatewayPort(from: string, to: string): Promise<number> {
  const conf = await readFile(join(dataDir, 'regions', from, 'nats.conf'), 'utf8')
  return Number(new RegExp(`name: "${to}", urls: \\["nats://127.0.0.1:(\\d+)"`).exec(conf)?.[1])
}

/** The first region's voter of G listens for clients on the base port. */
const basePortOf = (running: World): number => Number(new URL(running.regions[0]?.globalEtcd?.clientUrl ?? '').port)

const occurrences = (text: string, part: string): number => text.split(part).length - 1

function pidsOf(running: World): number[] {
  const { front, toxiproxy } = running.lab.pids
  return [front, toxiproxy, ...running.processes().flatMap(({ pid }) => (pid === undefined ? [] : [pid]))]
}

test('the error about ports in use names each port with its purpose, and no process is started', async () => {
  await using folder = await tempDir('meridian-world-')
  await using taken = await occupyTwo(102, 2010)
  const { basePort } = taken
  const starting = startWorld(testWorldOptions(join(folder.path, 'world'), basePort))
  await expect(starting).rejects.toMatchObject({ code: 'PORT_IN_USE' })
  const message = String(await starting.catch((error: unknown) => error))
  expect(message).toContain(`port ${basePort + 102} (NATS, clients, of eu-west): in use by pid ${process.pid}`)
  expect(message).toContain(`port ${basePort + 2010} (egress of us-east): in use by pid ${process.pid}`)
})

test('an interrupted start leaves no process and no lock behind', async () => {
  await using folder = await tempDir('meridian-world-')
  const dir = join(folder.path, 'world')
  const interrupt = new AbortController()
  const pids: number[] = []
  const starting = startTestWorld({
    ...testWorldOptions(dir, 0),
    signal: interrupt.signal,
    progress: (event) => {
      if (event.kind !== 'process' || event.event.kind !== 'started') return
      pids.push(event.event.pid)
      if (pids.length === 2) interrupt.abort()
    },
  })
  await expect(starting).rejects.toMatchObject({ code: 'INTERRUPTED' })
  expect(pids.map(identityOf).filter(isAlive)).toEqual([])
  await expect(stat(join(dir, 'lock'))).rejects.toMatchObject({ code: 'ENOENT' })
})

/** Starts a world in a separate process, so that a test can kill it. */
async function worldChild(dir: string): Promise<{ child: ChildProcess; processes: ProcessIdentity[] }> {
  const main = fileURLToPath(new URL('../../test/world-child.ts', import.meta.url))
  const child = spawn(process.execPath, [main, dir], { stdio: ['pipe', 'pipe', 'inherit'] })
  const line = await new Promise<string>((resolve, reject) => {
    createInterface({ input: child.stdout }).once('line', resolve)
    child.once('exit', (code) => reject(new Error(`exited with ${code}`)))
  })
  const processes = z.array(z.int()).parse(JSON.parse(line)).map(identityOf)
  expect(processes).toHaveLength(2 + 9)
  expect(processes.filter(isAlive)).toHaveLength(processes.length)
  return { child, processes }
}

test('a world leaves no process behind when its supervisor is killed', async () => {
  await using folder = await tempDir('meridian-world-')
  const { child, processes } = await worldChild(join(folder.path, 'world'))
  child.kill('SIGKILL')
  await waitFor('everything to be gone', () => !processes.some(isAlive), { timeoutMs: 60_000 })
})

test('a world starts again at the first attempt after its supervisor and all cleaners were killed', async () => {
  await using folder = await tempDir('meridian-world-')
  const dir = join(folder.path, 'world')
  const { child, processes } = await worldChild(dir)
  const cleaners = [child.pid ?? 0, ...childrenOf(child.pid ?? 0).filter((pid) => commandOf(pid).includes('main.ts'))]
  expect(cleaners.map(commandOf).join()).toMatch(/reaper.*front|front.*reaper/)
  // Stop all of them before killing any. So none notices that another has ended.
  for (const signal of ['SIGSTOP', 'SIGKILL'] as const) for (const pid of cleaners) process.kill(pid, signal)
  await waitFor('them to be gone', () => !cleaners.map(identityOf).some(isAlive))
  const left = processes.filter(isAlive)
  expect(left).toHaveLength(processes.length - 1)

  const { basePort } = z.object({ basePort: z.int() }).parse(JSON.parse(await readFile(join(dir, MARKER_FILE), 'utf8')))
  const notes: string[] = []
  await using again = await startWorld({
    ...testWorldOptions(dir, basePort),
    progress: (event) => void (event.kind === 'note' && notes.push(event.text)),
  })
  expect(again.processes().every(({ state }) => state === 'ready')).toBe(true)
  expect(notes[0]).toMatch(/^stopped leftovers of a killed run: processes /)
  expect(left.some(isAlive)).toBe(false)
})

const commandOf = (pid: number): string => readFileSync(`/proc/${pid}/cmdline`, 'latin1')
