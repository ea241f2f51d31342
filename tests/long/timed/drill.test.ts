import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir, waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { DoorClient } from '../../../packages/lab/src/faults/door-client.ts'
import { meridian } from '../../support/meridian.ts'
import { meridianProcess } from '../../support/meridian-process.ts'
import { startTestWorld } from '../../support/test-world.ts'

// A few short drills in one lab. `meridian drill run --all` runs the catalogue.

const REGION = 'ap-southeast'
const opened = new AsyncDisposableStack()
let folder: string
let data: string

beforeAll(async () => {
  folder = opened.use(await tempDir('drill')).path
  data = join(folder, 'world')
  vi.stubEnv('XDG_STATE_HOME', folder)
  vi.stubEnv('FORGETFUL_WHILE', join(folder, 'forgetful'))
  vi.stubEnv('NODE_OPTIONS', `--import=${import.meta.resolve('../../support/forgetful-node.ts')}`)
  opened.use(await startTestWorld(folder, { nodes: [3, 3, 3], moratorium: false }))
  vi.stubEnv('NODE_OPTIONS', undefined)
}, 300_000)
afterAll(() => opened.disposeAsync())

async function drill(named: string, ...settings: string[]) {
  const sets = [`region=${REGION}`, 'workload.rate=18', ...settings].flatMap((setting) => ['--set', setting])
  const { code, out, err } = await meridianProcess(data, 'drill', 'run', named, ...sets, '--out', folder, '--json')
  const result = JSON.parse(out)
  expect(result, err).not.toHaveProperty('error')
  return { code, ...result, told: `${result.why}\n${err}` }
}

async function fileOf(...steps: string[]): Promise<string> {
  const file = join(folder, 'mine.yaml')
  await writeFile(file, `name: mine\nsteps:\n${steps.map((step) => `  - ${step}\n`).join('')}`)
  return file
}

describe('a drill', { timeout: 600_000 }, () => {
  it('is refused by the installed program while drills are off', async () => {
    const { code, out } = await meridian(data, 'drill', 'check', 'lose-region', '--set', `region=${REGION}`, '--json')
    expect(code).toBe(6)
    expect(JSON.parse(out)).toMatchObject({
      steps: expect.arrayContaining([`silence ${REGION}`]),
      obstacles: [expect.stringContaining('config set')],
    })
  })

  it('is void if its fault does not bite', async () => {
    const harmless = await fileOf('run: { command: ["true"], undo: ["true"], for: 1ms }', 'until: taken-over')
    const { code, verdict, faults, told } = await drill(harmless)
    // An overloaded machine causes outages of its own. Then the drill fails, because no takeover follows.
    await meridian(data, 'drill', 'cleanup')
    expect([verdict, code], told).toEqual([faults[0].signs.length === 0 ? 'void' : 'failed', 6])
  })

  it('fails if nodes have a bug, and for an objective that is too tight', async () => {
    await writeFile(join(folder, 'forgetful'), '')
    const file = await fileOf('pause: { process: leader }', 'until: writes-stop')
    const result = await drill(file, 'objectives.recoveryTime=1s')
    await rm(join(folder, 'forgetful'))
    // After a drill that has failed, the servers heal the cluster before they allow the next one.
    await meridian(data, 'drill', 'cleanup')
    expect([result.verdict, result.code], result.told).toEqual(['failed', 6])
    expect(result.recoveryMs).toBeGreaterThan(2000)
    expect(result.objectives).toContainEqual(expect.objectContaining({ name: 'recoveryTime', status: 'missed' }))
    expect(result.claims).toContainEqual(expect.objectContaining({ claim: 'no-loss', verdict: 'invalid' }))
  })

  it.each([
    ['is healed by hand', () => meridianProcess(data, 'lab', 'heal'), /has ended early/],
    ['is cleaned up', () => meridian(data, 'drill', 'cleanup'), /the servers have ended/],
  ])('stops if it %s', async (_, interfere, why) => {
    const running = drill(await fileOf('delay: { by: 10ms }', 'wait: 4m'))
    using door = await DoorClient.open(data)
    const hasFault = async () => (await door.ask({ do: 'status' }, AbortSignal.timeout(60_000))).faults.length > 0
    await waitFor('the fault', hasFault, { timeoutMs: 240_000 })
    await interfere()
    expect(await running).toMatchObject({ verdict: 'stopped', code: 6, why: expect.stringMatching(why) })
    expect(await hasFault()).toBe(false)
    await meridian(data, 'drill', 'cleanup')
  })

  it('passes when a region is lost, reports it, and leaves nothing behind', async () => {
    // The machine may be busy, so the time is not judged here.
    const result = await drill('lose-region', 'objectives.recoveryTime=5m', 'stopIf=[]', 'steps.0.lose.for=5m')
    expect([result.verdict, result.code], result.told).toEqual(['passed', 0])
    expect(result.recoveryMs).toBeGreaterThan(6000)
    expect(await readFile(join(result.folder, 'report.html'), 'utf8')).toContain(`kill ${REGION}`)
    const again = await meridian(data, 'drill', 'judge', result.folder, '--json')
    expect(JSON.parse(again.out)).toMatchObject({ verdict: 'passed', recoveryMs: result.recoveryMs })
    expect((await meridian(data, 'region', 'list')).out).toMatch(/lose-region at .*: passed, RTO/)
    expect(await meridian(data, 'drill', 'cleanup', '--json')).toMatchObject({ code: 0 })
    expect(JSON.parse((await meridian(data, 'drill', 'cleanup', '--dry-run', '--json')).out).left).toEqual([])
  })
})
