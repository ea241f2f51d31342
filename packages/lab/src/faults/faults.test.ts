import { execFile } from 'node:child_process'
import { mkdir, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { LabFault } from '@meridian/drill/faults/fault'
import { tempDir } from '@meridian/testkit'
import { regionId } from '@meridian/topology'
import { afterEach, expect, test, vi } from 'vitest'
import type { Impairment } from '../link-plan.ts'
import { preloadEnv, tellPreloaded } from './preload.ts'
import { DoorClient } from './door-client.ts'
import { openDoor } from './door.ts'
import { Faults } from './faults.ts'
import type { LabProcess } from './process-faults.ts'

const [A, B, C] = [regionId('aa'), regionId('bb'), regionId('cc')]
const never = new AbortController().signal

afterEach(() => void vi.useRealTimers())

/** `state` lists all that is not as usual. */
function rig(): { faults: Faults; state: () => string[] } {
  const found = new Map<string, string>()
  const set = (what: string, value: string | false): void => void (value ? found.set(what, value) : found.delete(what))
  const all = [A, B, C].flatMap((region): LabProcess[] => {
    const plain = { region, zone: undefined, state: 'ready', pid: 1, hasClock: true } as const
    return [
      { ...plain, name: `${region}/nats`, kind: 'nats', hasClock: false },
      { ...plain, name: `${region}/s1`, kind: 'server', address: `${region}:20` },
      { ...plain, name: `${region}/n1`, kind: 'node', zone: 'z1' },
    ]
  })
  const way = (name: string, { drops, addedMs }: Impairment): void =>
    set(name, drops ? 'drops' : addedMs > 0 && `+${addedMs}`)
  const faults = new Faults({
    regions: [A, B, C].map((id) => ({ id })),
    note: () => {},
    promote: () => Promise.reject(new Error('no database')),
    links: { impair: async (a, b, there, back) => (way(`${a}>${b}`, there), way(`${b}>${a}`, back)) },
    processes: {
      list: () => all,
      kill: async (names) => names.forEach((name) => set(name, 'dead')),
      stop: async (names) => names.map((name) => (set(name, 'stopped'), `${name} has exited`)),
      start: async (names, isWanted) => names.filter(isWanted).forEach((name) => set(name, false)),
      set(name, kind, { paused, full, shiftMs }) {
        const values = { pause: paused && 'on', 'fill-disk': full && 'on', 'jump-clock': shiftMs !== 0 && `${shiftMs}` }
        set(`${name} ${kind}`, values[kind])
      },
    },
  })
  return { faults, state: () => [...found].map((each) => each.join(' ')).toSorted() }
}

const cut = { kind: 'cut', direction: 'both', region: A, from: B } as const
const node = { region: A, id: 'n1' }

test.each<[LabFault, LabFault, string[], string[]]>([
  [cut, { ...cut, region: B, from: A }, ['aa>bb drops', 'bb>aa drops'], ['aa>bb drops', 'bb>aa drops']],
  [cut, { ...cut, direction: 'in' }, ['aa>bb drops', 'bb>aa drops'], ['bb>aa drops']],
  [
    { ...cut, direction: 'out', from: undefined },
    { kind: 'delay', byMs: 101, region: A, from: B },
    ['aa>bb drops', 'aa>cc drops', 'bb>aa +50'],
    ['aa>bb +51', 'bb>aa +50'],
  ],
  [{ kind: 'kill', ...node }, { kind: 'kill', region: A, zone: 'z1' }, ['aa/n1 dead'], ['aa/n1 dead']],
  [{ kind: 'kill', ...node }, { kind: 'stop', ...node }, ['aa/n1 stopped'], ['aa/n1 stopped']],
  [{ kind: 'fill-disk', ...node }, { kind: 'kill', ...node }, ['aa/n1 dead', 'aa/n1 fill-disk on'], ['aa/n1 dead']],
  [
    { kind: 'pause', region: A, id: 'aa:20' },
    { kind: 'pause', region: A, process: 'server' },
    ['aa/s1 pause on'],
    ['aa/s1 pause on'],
  ],
  [
    { kind: 'jump-clock', byMs: 5, region: A },
    { kind: 'jump-clock', byMs: -7, ...node },
    ['aa/n1 jump-clock -2', 'aa/s1 jump-clock 5'],
    ['aa/n1 jump-clock -7'],
  ],
])('the end of %j leaves %j in force', async (first, second, both, left) => {
  const { faults, state } = rig()
  const [one, two] = [await faults.begin(first), await faults.begin(second)]
  expect(state()).toEqual(both)
  await one.end(never)
  expect(state()).toEqual(left)
  await two.end(never)
  expect([state(), faults.status().faults]).toEqual([[], []])
})

test.each<[LabFault, string]>([
  [{ kind: 'kill', region: regionId('mars') }, 'it has aa, bb, cc'],
  [{ ...cut, from: regionId('mars') }, 'it has aa, bb, cc'],
  [{ ...cut, from: A }, 'both are aa'],
  [{ kind: 'kill', region: A, id: 'n2' }, 'choose from nats, s1, n1'],
  [{ kind: 'kill', region: A, process: 'postgres' }, 'choose from nats, server, node'],
  [{ kind: 'kill', region: A, zone: 'z2' }, 'choose from z1'],
  [{ kind: 'kill', region: A, zone: 'z1', process: 'nats' }, 'only nodes have a zone'],
  [{ kind: 'jump-clock', byMs: 1, region: A, process: 'nats' }, 'only the clocks of servers'],
])('refuses %j', async (fault, message) => {
  const { faults, state } = rig()
  await expect(faults.begin(fault)).rejects.toThrow(message)
  expect([state(), faults.status().faults]).toEqual([[], []])
})

test('heal and start end the named part of a fault', async () => {
  const { faults, state } = rig()
  await faults.begin({ ...cut, from: undefined })
  await faults.begin({ kind: 'kill', region: C })
  expect(await faults.heal({ region: B })).toEqual(['aa <-> bb'])
  await faults.start({ region: C, process: 'nats' })
  expect(state()).toEqual(['aa>cc drops', 'cc/n1 dead', 'cc/s1 dead', 'cc>aa drops'])
  await Promise.all([faults.heal(), faults.start()])
  expect([state(), faults.status().faults]).toEqual([[], []])
})

test('a link flaps until its time is over, and a fault without a time stays', async () => {
  vi.useFakeTimers()
  const { faults, state } = rig()
  await faults.begin({ kind: 'flap', everyMs: 100, region: A, from: B }, 250)
  await faults.begin({ kind: 'kill', ...node })
  const seen = [state().length]
  for (let i = 0; i < 4; i++) seen.push(await vi.advanceTimersByTimeAsync(100).then(() => state().length))
  expect(seen).toEqual([3, 1, 3, 1, 1])
})

test('takes orders in a folder whose path is too long for a socket, and leaves nothing there', async () => {
  await using folder = await tempDir()
  const dataDir = join(folder.path, 'long'.repeat(40))
  await mkdir(dataDir)
  const { faults, state } = rig()
  {
    await using _door = await openDoor(dataDir, faults, (text) => expect.unreachable(text))
    using client = await DoorClient.open(dataDir)
    await client.ask({ do: 'begin', fault: { kind: 'kill', ...node }, held: false }, never)
  }
  expect([state(), await readdir(dataDir)]).toEqual([['aa/n1 dead'], []])
})

/** Runs a script as a process of a lab, and returns its output. */
async function preloaded(faults: { shiftMs: number; full: boolean }, script: string): Promise<string> {
  await using folder = await tempDir()
  const plain = { name: 'n1', cwd: folder.path, env: {}, command: '', args: [], logFile: '', ready: async () => true }
  const env = { ...preloadEnv(plain), PATH: process.env['PATH'] ?? '' }
  tellPreloaded({ ...plain, env }, undefined, faults)
  return (await promisify(execFile)(process.execPath, ['-e', script], { env, cwd: folder.path })).stdout
}

test('a Node process starts with a shifted clock, and takes another shift at a signal', async () => {
  const script = `
    const show = () => [Date.now(), +new Date()].map((ms) => Math.round((ms - performance.timeOrigin) / 3_600_000)).join()
    const before = show(), timer = setInterval(() => {}, 1000)
    fs.writeFileSync(process.env.MERIDIAN_LAB_FAULTS, '{"shiftMs":7200000}')
    process.on('SIGURG', () => (clearInterval(timer), process.stdout.write(before + ' ' + show() + ' ' + +new Date(5))))
    process.kill(process.pid, 'SIGURG')`
  expect(await preloaded({ shiftMs: -3_600_000, full: false }, script)).toBe('-1,-1 2,2 5')
})

test('SQLite reports the limit on files as a full disk', async () => {
  const script = `
    const db = new (require('node:sqlite').DatabaseSync)('db')
    db.exec('pragma journal_mode = wal; create table t (a)')
    child_process.execFileSync('prlimit', ['--pid', String(process.pid), '--fsize=0:'])
    try { db.exec('insert into t values (1)') } catch (error) { process.stdout.write(String(error.errcode)) }`
  expect(await preloaded({ shiftMs: 0, full: true }, script)).toBe('13')
})
