import { execFile, spawn } from 'node:child_process'
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePort, tempDir, waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { LOG_BYTES_MAX } from './log-file.ts'
import { checkPorts } from './port-check.ts'
import { identityOf, isAlive } from './process-identity.ts'
import type { ProcessSpec, ProcessStatus, SupervisorEvent } from './process-spec.ts'
import { tcpOpen } from './probes.ts'
import { Supervisor } from './supervisor.ts'
import { lockWorld } from './world-lock.ts'

// A process that listens, writes its events to a journal, and behaves as its arguments say.
const CHILD = `
const { appendFileSync } = require('node:fs')
const [name, journal, port, manner] = process.argv.slice(2)
const tell = (what) => appendFileSync(journal, name + ' ' + what + '\\n')
process.on('SIGTERM', () => { tell('term'); if (manner !== 'stubborn') process.exit(0) })
if (manner === 'broken') { console.error('no \\u001b[31mluck'); process.exit(3) }
if (manner === 'chatty') console.error('a line of its log')
require('node:net').createServer((socket) => {
  socket.on('error', () => {})
  socket.on('data', (data) => { if (String(data) === 'crash') process.exit(7); socket.write(data) })
}).listen(Number(port), '127.0.0.1', () => tell('up'))
`

let folder: Awaited<ReturnType<typeof tempDir>>
let script: string
beforeAll(async () => {
  folder = await tempDir('meridian-supervisor-')
  script = join(folder.path, 'child.cjs')
  writeFileSync(script, CHILD)
})
afterAll(async () => {
  await folder[Symbol.asyncDispose]()
})

let worlds = 0
function world(onEvent: (event: SupervisorEvent) => void = () => {}) {
  const path = join(folder.path, `w${++worlds}`)
  mkdirSync(path)
  const journal = join(path, 'journal')
  writeFileSync(journal, '')
  const events: SupervisorEvent[] = []
  const supervisor = new Supervisor({
    onEvent: (event) => {
      events.push(event)
      onEvent(event)
    },
  })
  const spec = async (name: string, more: Partial<ProcessSpec> & { manner?: string } = {}): Promise<ProcessSpec> => {
    const port = await freePort()
    const { manner = 'plain', ...rest } = more
    return {
      name,
      command: process.execPath,
      args: [script, name, journal, String(port), manner],
      env: {},
      cwd: path,
      logFile: join(path, `${name}.log`),
      // The port opens before the process writes to the journal.
      ready: async () => readFileSync(journal, 'utf8').includes(`${name} up`) && tcpOpen('127.0.0.1', port),
      ...rest,
    }
  }
  const statusOf = (name: string): ProcessStatus => {
    const found = supervisor.list().find((each) => each.name === name)
    if (found === undefined) throw new Error(`no ${name}`)
    return found
  }
  return {
    path,
    supervisor,
    spec,
    events,
    statusOf,
    journal: () => readFileSync(journal, 'utf8').trim().split('\n').filter(Boolean),
    state: (name: string) => statusOf(name).state,
    kinds: (name: string) => events.filter((event) => event.name === name).map((event) => event.kind),
    [Symbol.asyncDispose]: () => supervisor[Symbol.asyncDispose](),
  }
}

const portOf = (spec: ProcessSpec): number => Number(spec.args[3])

async function send(spec: ProcessSpec, text: string): Promise<void> {
  const { connect } = await import('node:net')
  await new Promise<void>((resolve) => {
    const socket = connect(portOf(spec), '127.0.0.1', () => socket.write(text))
    socket.on('error', () => {})
    socket.on('close', () => resolve())
  })
}

describe('a supervisor', () => {
  it('starts processes in order, each when the one before is ready, and stops them in reverse order', async () => {
    await using w = world()
    await w.supervisor.start([await w.spec('a'), await w.spec('b'), await w.spec('c')])
    expect(w.journal()).toEqual(['a up', 'b up', 'c up'])
    expect(w.supervisor.list().map((each) => each.state)).toEqual(['ready', 'ready', 'ready'])
    await Promise.all([w.supervisor.stopAll(), w.supervisor.stopAll()])
    expect(w.journal().slice(3)).toEqual(['c term', 'b term', 'a term'])
    expect(w.supervisor.list().map((each) => [each.state, each.pid])).toEqual(Array(3).fill(['stopped', undefined]))
    expect(statSync(join(w.path, 'a.log')).mode & 0o077).toBe(0)
  })

  it('starts the processes of one stage at the same time', async () => {
    await using w = world()
    // Each of them becomes ready only when both run.
    const [a, b] = [await w.spec('a'), await w.spec('b')]
    const ready = async () => ['a up', 'b up'].every((line) => w.journal().includes(line))
    await w.supervisor.start([{ ...a, stage: 'members', ready }, { ...b, stage: 'members', ready }, await w.spec('c')])
    expect(w.journal()[2]).toBe('c up')
  })

  it('continues when enough processes of a stage are ready, and retries the others', async () => {
    await using w = world()
    const stage = { stage: 'members', stageEnough: 2 }
    const broken = await w.spec('c', { ...stage, manner: 'broken' })
    await w.supervisor.start([await w.spec('a', stage), await w.spec('b', stage), broken, await w.spec('d')])
    expect([w.state('a'), w.state('b'), w.state('d')]).toEqual(['ready', 'ready', 'ready'])
    await waitFor('another attempt', () => w.statusOf('c').restarts > 1)
    const short = [await w.spec('e', stage), { ...broken, name: 'f' }, { ...broken, name: 'g' }]
    await expect(w.supervisor.start(short)).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringMatching(/^f exited with code 3/),
    })
  })

  it('reports a failed start with the end of the log, and starts no later process', async () => {
    await using w = world()
    const specs = [await w.spec('a'), await w.spec('b', { manner: 'broken' }), await w.spec('c')]
    await expect(w.supervisor.start(specs)).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringMatching(
        /^b exited with code 3 before it was ready; last lines of .*b\.log:\n {2}no \\u\{1b\}\[31mluck$/,
      ),
    })
    expect([w.state('a'), w.state('b'), w.state('c')]).toEqual(['ready', 'dead', 'stopped'])
  })

  it('refuses a command that cannot be run, and a process that is not ready in time', async () => {
    await using w = world()
    await expect(w.supervisor.start([await w.spec('a', { command: join(w.path, 'none') })])).rejects.toMatchObject({
      code: 'TOOL_MISSING',
      message: expect.stringContaining('ENOENT'),
    })
    const late = await w.spec('b', { ready: () => Promise.reject(new Error('never')), readyTimeoutMs: 200 })
    await expect(w.supervisor.start([late])).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('was not ready after 200 ms'),
    })
  })

  it('cancels a running start when it is stopped', async () => {
    await using w = world()
    const start = w.supervisor.start([await w.spec('a', { ready: async () => false }), await w.spec('b')])
    const refused = expect(start).rejects.toMatchObject({ code: 'INTERRUPTED' })
    await waitFor('a runs', () => w.journal().includes('a up'))
    await w.supervisor.stopAll()
    await refused
    expect(w.state('b')).toBe('stopped')
    expect(w.journal()).toEqual(['a up', 'a term'])
  })

  it('kills a process that ignores SIGTERM, and stops a paused process normally', async () => {
    await using w = world()
    await w.supervisor.start([await w.spec('a', { manner: 'stubborn', stopTimeoutMs: 300 }), await w.spec('b')])
    w.supervisor.pause('b')
    await w.supervisor.stopAll()
    expect(w.statusOf('a').lastExit).toBe('SIGKILL')
    // The supervisor lets a paused process continue before it must end. So the process ends normally.
    expect(w.statusOf('b').lastExit).toBe('code 0')
    expect(w.journal()).toContain('b term')
  })

  it('tells a process only once to stop', async () => {
    await using one = world()
    await one.supervisor.start([await one.spec('a')])
    const { pid } = one.statusOf('a')
    const kill = vi.spyOn(process, 'kill')
    try {
      await Promise.all([one.supervisor.stop('a'), one.supervisor.stopAll()])
      expect(kill.mock.calls.filter(([to, signal]) => to === pid && signal === 'SIGTERM')).toHaveLength(1)
    } finally {
      kill.mockRestore()
    }
  })

  it('does not restart a process that it killed until it is asked to', async () => {
    await using w = world()
    await w.supervisor.start([await w.spec('a', { manner: 'chatty' })])
    const before = w.statusOf('a').pid
    await w.supervisor.kill('a')
    expect(w.events.at(-1)).toMatchObject({ kind: 'exited', logTail: '' })
    expect(w.statusOf('a')).toMatchObject({ state: 'dead', lastExit: 'SIGKILL', pid: undefined })
    await w.supervisor.restart('a')
    expect(w.statusOf('a')).toMatchObject({ state: 'ready', restarts: 1 })
    expect(w.statusOf('a').pid).not.toBe(before)
    expect(w.kinds('a')).toEqual(['started', 'ready', 'exited', 'started', 'ready'])
  })

  it('does not restart a process that ended because of its configuration', async () => {
    await using w = world()
    const spec = await w.spec('a', { finalExits: [7] })
    await w.supervisor.start([spec])
    await send(spec, 'crash')
    await waitFor('a has exited', () => w.kinds('a').includes('exited'))
    expect(w.statusOf('a')).toMatchObject({ state: 'dead', lastExit: 'code 7' })
    expect(w.kinds('a')).toEqual(['started', 'ready', 'exited'])
  })

  it('pauses and resumes a process', async () => {
    await using w = world()
    const spec = await w.spec('a')
    await w.supervisor.start([spec])
    w.supervisor.pause('a')
    expect(w.state('a')).toBe('paused')
    const echo = send(spec, 'crash')
    await waitFor('the process is stopped', () =>
      /^\d+ \(.*\) T/.test(readFileSync(`/proc/${w.statusOf('a').pid}/stat`, 'utf8')),
    )
    w.supervisor.resume('a')
    await echo
    await waitFor('it crashed after all', () => w.kinds('a').includes('exited'))
  })

  it('restarts a process that crashed, unless it is configured not to', async () => {
    await using w = world()
    const [a, b] = [await w.spec('a'), await w.spec('b', { onExit: 'leave-dead' })]
    await w.supervisor.start([a, b])
    await Promise.all([send(a, 'crash'), send(b, 'crash')])
    await waitFor('a is back', () => w.statusOf('a').restarts === 1 && w.state('a') === 'ready')
    await waitFor('b is dead', () => w.state('b') === 'dead')
    expect(w.kinds('b')).not.toContain('restarting')
    expect(w.events).toContainEqual(expect.objectContaining({ kind: 'exited', name: 'a', exit: 'code 7' }))
  })

  it('restarts a process once for each time that it did not become ready', async () => {
    await using w = world()
    let isSlow = false
    await w.supervisor.start([await w.spec('a', { ready: async () => !isSlow, readyTimeoutMs: 100 })])
    isSlow = true
    await w.supervisor.kill('a', 'SIGTERM')
    const kinds = () => w.events.map(({ kind }) => kind).filter((kind) => kind === 'exited' || kind === 'restarting')
    await waitFor('three exits', () => kinds().filter((kind) => kind === 'exited').length >= 3)
    expect(kinds().slice(0, 5)).toEqual(['exited', 'restarting', 'exited', 'restarting', 'exited'])
  })

  it('restarts a process that got SIGTERM from somebody else, each time without a longer pause', async () => {
    await using w = world()
    await w.supervisor.start([await w.spec('a')])
    for (const restarts of [1, 2, 3]) {
      process.kill(w.statusOf('a').pid ?? 0, 'SIGTERM')
      await waitFor('a is back', () => w.statusOf('a').restarts === restarts && w.state('a') === 'ready')
    }
    const attempts = w.events.flatMap((event) => (event.kind === 'restarting' ? [event.attempt] : []))
    expect(attempts).toEqual([1, 1, 1])
  })

  it('does not restart a process that was stopped during the pause before its restart', async () => {
    const waits = Promise.withResolvers<string>()
    let stopping: Promise<void> | undefined
    await using w = world((event) => {
      if (event.kind !== 'restarting') return
      waits.resolve(w.state('a'))
      stopping = w.supervisor.stop('a')
    })
    const a = await w.spec('a')
    await w.supervisor.start([a])
    await send(a, 'crash')
    expect(await waits.promise).toBe('waiting')
    await stopping
    expect(w.state('a')).toBe('stopped')
    expect(w.kinds('a')).toEqual(['started', 'ready', 'exited', 'restarting'])
  })

  it('copies a log that is too long to a second file and empties it, also while the process runs', async () => {
    await using w = world()
    const [log, aside] = [join(w.path, 'a.log'), join(w.path, 'a.log.1')]
    writeFileSync(log, Buffer.alloc(LOG_BYTES_MAX, 'x'))
    await w.supervisor.start([await w.spec('a')])
    expect([statSync(aside).size, statSync(log).size]).toEqual([LOG_BYTES_MAX, 0])
    writeFileSync(log, Buffer.alloc(LOG_BYTES_MAX + 1, 'y'))
    await waitFor('the supervisor to look at its logs', () => statSync(log).size === 0, { timeoutMs: 30_000 })
    expect(statSync(aside).size).toBe(LOG_BYTES_MAX + 1)
  })

  it('starts a new reaper if the reaper dies', async () => {
    await using w = world()
    await w.supervisor.start([await w.spec('a')])
    const first = w.supervisor.reaperPid ?? 0
    process.kill(first, 'SIGKILL')
    await waitFor('another reaper', () => w.supervisor.reaperPid !== undefined && w.supervisor.reaperPid !== first)
    const second = identityOf(w.supervisor.reaperPid ?? 0)
    await w.supervisor[Symbol.asyncDispose]()
    await waitFor('it leaves with the supervisor', () => !isAlive(second))
  })
})

describe('the processes of a supervisor that was killed', () => {
  it('end soon, even if they ignore SIGTERM or are paused', async () => {
    const journal = join(folder.path, 'orphans')
    const ports = [await freePort(), await freePort(), await freePort()]
    const main = join(folder.path, 'supervisor.ts')
    writeFileSync(
      main,
      `import { Supervisor } from ${JSON.stringify(fileURLToPath(new URL('./supervisor.ts', import.meta.url)))}
       import { tcpOpen } from ${JSON.stringify(fileURLToPath(new URL('./probes.ts', import.meta.url)))}
       const supervisor = new Supervisor()
       const names = ['plain', 'stubborn', 'paused']
       await supervisor.start(names.map((name, i) => ({
         name, command: process.execPath, args: [${JSON.stringify(script)}, name, ${JSON.stringify(journal)}, String(${JSON.stringify(ports)}[i]), name],
         env: {}, cwd: '/', logFile: ${JSON.stringify(folder.path)} + '/orphan-' + name + '.log', stage: 'all',
         ready: () => tcpOpen('127.0.0.1', ${JSON.stringify(ports)}[i]),
       })))
       supervisor.pause('paused')
       console.log(JSON.stringify([...supervisor.list().map((each) => each.pid), supervisor.reaperPid]))
       setInterval(() => {}, 1000)`,
    )
    const supervisor = spawn(process.execPath, [main], { stdio: ['ignore', 'pipe', 'inherit'] })
    const line = await new Promise<string>((resolve, reject) => {
      supervisor.stdout.once('data', (data: Buffer) => resolve(data.toString()))
      supervisor.once('exit', (code) => reject(new Error(`supervisor exited with ${code}`)))
    })
    const pids: number[] = JSON.parse(line)
    const children = pids.map(identityOf)
    expect(children.every(isAlive)).toBe(true)
    supervisor.removeAllListeners('exit')
    supervisor.kill('SIGKILL')
    await waitFor('all have ended, the reaper last', () => !children.some(isAlive), { timeoutMs: 30_000 })
    expect(readFileSync(journal, 'utf8')).toContain('plain term')
    expect(readFileSync(journal, 'utf8')).toContain('paused term')
  })
})

describe('a world folder', () => {
  it('is private, and can be locked by one process at a time', async () => {
    const path = join(folder.path, 'world')
    mkdirSync(path, { mode: 0o755 })
    const lock = await lockWorld(path)
    expect(statSync(path).mode & 0o777).toBe(0o700)
    await expect(lockWorld(path)).rejects.toMatchObject({
      code: 'WORLD_IN_USE',
      message: expect.stringContaining(`process ${process.pid}`),
    })
    await lock[Symbol.asyncDispose]()
    await using _again = await lockWorld(path)
  })

  it('can be locked by exactly one process if its owner is dead', async () => {
    const path = join(folder.path, 'stale')
    mkdirSync(path)
    const dead = await new Promise<number>((resolve) => {
      const child = execFile(process.execPath, ['-e', ''], () => resolve(child.pid ?? 0))
    })
    writeFileSync(join(path, 'lock'), JSON.stringify({ pid: dead, startTicks: '1' }))
    const takers = await Promise.allSettled([lockWorld(path), lockWorld(path), lockWorld(path)])
    const won = takers.filter((taker) => taker.status === 'fulfilled')
    expect(won).toHaveLength(1)
    await won[0]?.value[Symbol.asyncDispose]()
  })

  it('has no processes of its former owner when it is locked again; those of other folders keep running', async () => {
    const [path, other] = [join(folder.path, 'left'), join(folder.path, 'left-too')]
    const orphans = []
    for (const each of [path, other]) {
      await using lock = await lockWorld(each)
      // This process ignores SIGTERM, and it is stopped.
      const child = spawn('sh', ['-c', "trap '' TERM; echo; while :; do sleep 0.1; done"], { env: { ...lock.mark } })
      await new Promise((resolve) => child.stdout.once('data', resolve))
      child.kill('SIGSTOP')
      orphans.push({ child, identity: identityOf(child.pid ?? 0) })
    }
    const [mine, theirs] = orphans
    await using lock = await lockWorld(`${path}/../left`)
    expect(lock.ended).toContain(mine?.identity.pid)
    expect(orphans.map(({ identity }) => isAlive(identity))).toEqual([false, true])
    theirs?.child.kill('SIGKILL')
  })

  it('is free if its lock names a process id that another process has now', async () => {
    const path = join(folder.path, 'reused')
    mkdirSync(path)
    writeFileSync(join(path, 'lock'), JSON.stringify({ pid: process.pid, startTicks: '1' }))
    await using _lock = await lockWorld(path)
  })
})

describe('a check of ports', () => {
  it('names each port in use, its purpose, and the process that uses it', async () => {
    await using w = world()
    const [a, b] = [await w.spec('a'), await w.spec('b')]
    await w.supervisor.start([a, b])
    const free = { host: '127.0.0.1', port: await freePort(), what: 'something else' }
    const uses = [
      { host: '127.0.0.1', port: portOf(a), what: 'global etcd' },
      { host: '0.0.0.0', port: portOf(b), what: 'NATS' },
      free,
    ]
    await expect(checkPorts(uses)).rejects.toMatchObject({
      code: 'PORT_IN_USE',
      message: `port ${portOf(a)} (global etcd): in use by pid ${w.statusOf('a').pid} (${comm(w.statusOf('a').pid)})\nport ${portOf(b)} (NATS): in use by pid ${w.statusOf('b').pid} (${comm(w.statusOf('b').pid)})`,
    })
    await checkPorts([free])
    await expect(checkPorts([{ host: '192.0.2.1', port: free.port, what: 'x' }])).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('not an address of this machine'),
    })
  })
})

const comm = (pid: number | undefined): string => readFileSync(`/proc/${pid}/comm`, 'utf8').trim()
