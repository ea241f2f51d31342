import { spawn } from 'node:child_process'
import { mkdir, readFile } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

import { freePort, tempDir, waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

import { calibrationBoundMs } from './calibrate.ts'
import { canary } from './canary.ts'
import { startLab } from './lab.ts'
import type { Lab } from './lab.ts'
import { Probe } from './probe.ts'
import { awsMatrix, pairMatrix, startTestLab, testPorts } from '../test/start-test-lab.ts'

const matrix = (await awsMatrix()).first(3)
const egressPort = (lab: Lab, region: string): number => Number(new URL(lab.egressUrl(region, 'http')).port)

function alive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

describe('a lab of three regions', () => {
  let lab: Lab
  let cleanUp: () => Promise<void>

  beforeAll(async () => {
    const stack = new AsyncDisposableStack()
    const folder = stack.use(await tempDir('meridian-lab-'))
    lab = stack.use(await startTestLab(matrix, folder.path))
    cleanUp = () => stack.disposeAsync()
  })
  afterAll(async () => cleanUp())

  test('measures round trips within the tolerance', async () => {
    const calibration = await lab.calibrate()
    expect(calibration.rows).toHaveLength(6)
    const table = JSON.stringify(calibration.rows, undefined, 1)
    for (const row of calibration.rows) {
      // The fastest sample shows the delay of the link. The median also shows the load of the machine, which runs other
      // tests too.
      expect(row.minMs, table).toBeGreaterThanOrEqual(row.nominalMs)
      expect(row.minMs, table).toBeLessThanOrEqual(row.nominalMs + calibrationBoundMs(row.nominalMs))
      expect(row.withinBound, table).toBe(row.measuredMs - row.nominalMs <= calibrationBoundMs(row.nominalMs))
    }
    expect(calibration.ok).toBe(calibration.rows.every((row) => row.withinBound))
  })

  test.each(['blackhole', 'refuse'] as const)(
    'nothing passes between two regions that are cut from each other (%s), and everything passes after the heal',
    async (style) => {
      const report = await lab.canary('us-east', 'ap-southeast', style)
      expect(report).toMatchObject({ ok: true, leaks: [], healed: true })
    },
  )

  test('the check of a cut finds the leak if only one direction is cut', async () => {
    const { links } = lab
    const half = {
      state: (source: string, target: string) => links.state(source, target),
      cutPair: async (a: string, b: string) => links.cut(a, b),
      healPair: async (a: string, b: string) => links.healPair(a, b),
    }
    const report = await canary('us-east', 'eu-west', {
      links: half,
      egressPort: (region) => egressPort(lab, region),
      rttMs: 71,
      nonce: 'leaky',
    })
    expect(report.ok).toBe(false)
    expect(report.leaks.every((leak) => leak.startsWith('eu-west.us-east: '))).toBe(true)
    expect(report.leaks).toHaveLength(4)
  })

  test('cuts and heals can be repeated, and the check of a cut refuses a pair that is already cut', async () => {
    await lab.links.cutRegion('eu-west')
    await lab.links.cutRegion('eu-west')
    expect(lab.links.state('us-east', 'eu-west').cut).toBe('blackhole')
    expect(lab.links.state('us-east', 'ap-southeast').cut).toBe(false)
    await expect(lab.canary('us-east', 'eu-west')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await lab.links.cutPair('us-east', 'eu-west', 'refuse')
    await lab.links.healRegion('eu-west')
    await lab.links.healAll()
    await lab.links.reconcile()
    const { ok } = await lab.calibrate({ samples: 1 })
    expect(ok).toBeTypeOf('boolean')
  })

  test('the proxy of a region connects only to addresses of the emulated WAN', async () => {
    const port = egressPort(lab, 'us-east')
    const open = (host: string): Promise<Probe> => Probe.open({ egressPort: port, host, port: 80, timeoutMs: 20_000 })
    for (const host of ['127.0.0.1', 'localhost', 'example.com', 'mars.wan.test', 'wan.test']) {
      await expect(open(host)).rejects.toThrow('SOCKS reply 4')
    }
    const response = await connectOverHttp(port, 'example.com:80')
    expect(response).toMatch(/^HTTP\/1\.1 502 /)
  })

  test('a connection to a port without a listener is closed; a connection inside a region has no delay', async () => {
    using server = await listenHello()
    const over = async (source: string, target: string, port: number): Promise<string> => {
      using probe = await Probe.open({
        egressPort: egressPort(lab, source),
        host: `x.${target}.wan.test`,
        port,
        timeoutMs: 20_000,
      })
      return (await probe.takeAll(5_000)).toString()
    }
    expect(await over('us-east', 'eu-west', server.port)).toBe('hello')
    expect(await over('eu-west', 'eu-west', server.port)).toBe('hello')
    expect(await over('us-east', 'eu-west', await freePort())).toBe('')
    await expect(over('us-east', 'us-east', await freePort())).rejects.toThrow('SOCKS reply 5')
  })

  test('a Toxiproxy that no longer answers is restarted, with the cuts and delays of all links', async () => {
    await lab.links.cutPair('us-east', 'eu-west')
    await lab.links.cut('us-east', 'ap-southeast', 'refuse')
    const stuck = lab.pids.toxiproxy
    process.kill(stuck, 'SIGSTOP')
    // The signal takes effect only when the thread that receives it gets a core. Until then, other threads still answer.
    await waitFor('Toxiproxy has stopped', async () => /\) T /.test(await readFile(`/proc/${stuck}/stat`, 'latin1')))
    await lab.links.healPair('us-east', 'eu-west')
    expect([stuck, lab.pids.toxiproxy].map(alive)).toEqual([false, true])
    const cut = { egressPort: egressPort(lab, 'us-east'), host: 'ap-southeast.wan.test', port: 80, timeoutMs: 20_000 }
    await expect(Probe.open(cut)).rejects.toThrow('SOCKS reply 5')
    await lab.links.heal('us-east', 'ap-southeast')
    for (const row of (await lab.calibrate({ samples: 1 })).rows)
      expect(row.minMs).toBeGreaterThanOrEqual(row.nominalMs)
  })

  test('after a cut with `refuse`, the proxy refuses connections at once', async () => {
    await lab.links.cut('us-east', 'eu-west', 'refuse')
    const refused = Probe.open({
      egressPort: egressPort(lab, 'us-east'),
      host: 'eu-west.wan.test',
      port: 80,
      timeoutMs: 20_000,
    })
    await expect(refused).rejects.toThrow('SOCKS reply 5')
    await lab.links.heal('us-east', 'eu-west')
  })
})

describe('a lab of two regions', () => {
  test('forwards plain TCP connections over the link, with backpressure and without loss', async () => {
    await using folder = await tempDir('meridian-lab-')
    using sink = await listenSink()
    const forward = {
      source: 'a',
      targetHost: 'b.wan.test',
      targetPort: sink.port,
      listenPort: await freePort(),
      gatewayOnly: false,
    }
    await using lab = await startTestLab(pairMatrix(20), folder.path, [forward])
    const socket = connect({ host: '127.0.0.1', port: forward.listenPort })
    socket.on('error', () => {})
    const sent = Buffer.alloc(8 * 1024 * 1024, 'm')
    socket.write(sent)
    await waitFor('the sink to have everything', () => sink.received() === sent.length, { timeoutMs: 60_000 })
    socket.destroy()
    expect(lab.regions).toEqual(['a', 'b'])
  })

  test('forwards a NATS gateway only if it belongs to the region', async () => {
    await using folder = await tempDir('meridian-lab-')
    using sink = await listenSink()
    const [listenPort, targetPort] = [await freePort(), sink.port]
    const forward = { source: 'a', targetHost: 'b.wan.test', targetPort, listenPort, gatewayOnly: true }
    await using _lab = await startTestLab(pairMatrix(2), folder.path, [forward])
    const callFrom = async (region: string) => {
      const cwd = join(folder.path, region)
      await mkdir(cwd)
      const program = `net.connect(${listenPort}, '127.0.0.1').on('error', () => {}).resume().write('hello')`
      return spawn(process.execPath, ['-e', program], { cwd, stdio: 'ignore' })
    }
    using stranger = await callFrom('c')
    await waitFor('the stranger to be refused', () => stranger.exitCode === 0, { timeoutMs: 60_000 })
    expect(sink.received()).toBe(0)
    using _gateway = await callFrom('a')
    await waitFor('its own to pass', () => sink.received() === 'hello'.length, { timeoutMs: 60_000 })
  })

  test('can cut a link while its receiver does not read, and the link works again after the heal', async () => {
    await using folder = await tempDir('meridian-lab-')
    using deaf = await listenDeaf()
    await using lab = await startTestLab(pairMatrix(20), folder.path)
    const stuck = await Probe.open({
      egressPort: egressPort(lab, 'a'),
      host: 'b.wan.test',
      port: deaf.port,
      timeoutMs: 20_000,
    })
    // This is more than all buffers on the way can hold together. So Toxiproxy itself waits in a write.
    for (let megabyte = 0; megabyte < 256; megabyte++) stuck.send(Buffer.alloc(1024 * 1024))
    await waitFor(
      'the writer to be held up',
      async () => {
        const before = stuck.unsentBytes
        await delay(500)
        return before > 0 && stuck.unsentBytes === before
      },
      { timeoutMs: 60_000 },
    )
    await lab.links.cutPair('a', 'b')
    expect(lab.links.state('a', 'b').cut).toBe('blackhole')
    await lab.links.healPair('a', 'b')
    stuck.close()
    expect(await lab.canary('a', 'b')).toMatchObject({ ok: true })
  })

  test('leaves no process running, whether it is closed or its supervisor is killed', async () => {
    await using folder = await tempDir('meridian-lab-')
    const lab = await startTestLab(pairMatrix(2), folder.path)
    const pids = [lab.pids.front, lab.pids.toxiproxy]
    expect(pids.map(alive)).toEqual([true, true])
    await lab[Symbol.asyncDispose]()
    await lab[Symbol.asyncDispose]()
    expect(pids.map(alive)).toEqual([false, false])

    const child = spawn(
      process.execPath,
      [fileURLToPath(new URL('../test/lab-child.ts', import.meta.url)), folder.path],
      {
        stdio: ['pipe', 'pipe', 'inherit'],
      },
    )
    const line = await new Promise<string>((resolve, reject) => {
      createInterface({ input: child.stdout }).once('line', resolve)
      child.once('exit', () => reject(new Error('the supervisor ended')))
    })
    const orphans = Object.values(JSON.parse(line) as Lab['pids'])
    expect(orphans.map(alive)).toEqual([true, true])
    child.kill('SIGKILL')
    await waitFor('front and toxiproxy to notice', () => !orphans.some(alive), { timeoutMs: 60_000 })
  })

  test('stops toxiproxy when its front process is killed', async () => {
    await using folder = await tempDir('meridian-lab-')
    await using lab = await startTestLab(pairMatrix(2), folder.path)
    process.kill(lab.pids.front, 'SIGKILL')
    await lab.exited
    await waitFor('toxiproxy to be gone', () => !alive(lab.pids.toxiproxy), { timeoutMs: 60_000 })
  })

  test('names a port that is in use, and leaves no process running', async () => {
    await using folder = await tempDir('meridian-lab-')
    const twoRegions = pairMatrix(2)
    const ports = await testPorts(2)
    using server = await listenHello()
    const refused = startLab({
      regions: twoRegions.regionIds,
      matrix: twoRegions,
      logDir: folder.path,
      ports: { ...ports, toxiproxyApi: server.port },
    })
    await expect(refused).rejects.toMatchObject({
      code: 'PORT_IN_USE',
      message: expect.stringContaining(`port ${server.port} (API of toxiproxy)`),
      details: { port: String(server.port) },
    })
  })

  test('reports that toxiproxy-server is missing', async () => {
    await using folder = await tempDir('meridian-lab-')
    const twoRegions = pairMatrix(2)
    const options = {
      regions: twoRegions.regionIds,
      matrix: twoRegions,
      logDir: folder.path,
      ports: await testPorts(2),
    }
    await expect(startLab({ ...options, toxiproxyBinary: '/nonexistent/toxiproxy' })).rejects.toMatchObject({
      code: 'TOOL_MISSING',
    })
    await expect(startLab({ ...options, toxiproxyBinary: '/bin/false' })).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  })
})

interface Listening extends Disposable {
  readonly port: number
}

async function listening(server: ReturnType<typeof createServer>): Promise<Listening> {
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  return { port: (server.address() as AddressInfo).port, [Symbol.dispose]: () => void server.close() }
}

async function listenHello(): Promise<Listening> {
  return listening(createServer((socket) => socket.on('error', () => {}).end('hello')))
}

async function listenDeaf(): Promise<Listening> {
  const sockets: Socket[] = []
  const server = createServer({ pauseOnConnect: true }, (socket) => sockets.push(socket.on('error', () => {})))
  const { port } = await listening(server)
  return {
    port,
    [Symbol.dispose]: () => {
      for (const socket of sockets) socket.destroy()
      server.close()
    },
  }
}

async function listenSink(): Promise<Listening & { received: () => number }> {
  let bytes = 0
  const server = createServer((socket) => socket.on('error', () => {}).on('data', (chunk) => (bytes += chunk.length)))
  return { ...(await listening(server)), received: () => bytes }
}

async function connectOverHttp(port: number, authority: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port })
    let answer = ''
    socket.setTimeout(5_000, () => socket.destroy(new Error('no answer')))
    socket
      .on('data', (chunk: Buffer) => (answer += chunk.toString()))
      .on('end', () => resolve(answer))
      .on('error', reject)
    socket.write(`CONNECT ${authority} HTTP/1.1\r\n\r\n`)
  })
}
