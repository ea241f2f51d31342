import { fileURLToPath } from 'node:url'
import { outputOf } from '@meridian/chaos/drills'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { installCluster } from '../../support/installed-cluster.ts'

// A drill as the manual describes it, on an installed cluster. The tests share that cluster, in this order.

const LOST = 'eu-west'
const DRILL = ['drill', 'run', 'lose-region', '--set', `region=${LOST}`]
/** The role of `docs/operating/security.md`. */
const DRILLER =
  'drill:run status:read map:read keyspace:create range:change range:transfer region:evacuate data:read data:write quarantine:read'
/** Only a takeover makes the application wait so long. */
const OUTAGE_MS_MIN = 6000
const PATIENCE = { timeoutMs: 240_000 }

const forbidden = await whyNoHosts()
const opened = new AsyncDisposableStack()
let cluster: Awaited<ReturnType<typeof installCluster>>
let written: { readonly out: string; readonly err: string }

/** Prints a measurement. No test depends on it. */
const say = (text: string): void => void process.stdout.write(`${text}\n`)
const json = async (...args: string[]) => JSON.parse(await cluster.must('olga', ...args, '--json'))
const acknowledged = () =>
  [...written.out.matchAll(/^(\w+) (\d+)\n/gm)].map(([, key = '', ms]) => ({ key, ms: Number(ms) }))
const health = async () =>
  (await json('region', 'list')).regions.find(({ region }: { region: string }) => region === LOST)

/** The longest time between two acknowledgements of the application, from this call on, ms. */
function watchOutage(): () => number {
  const from = acknowledged().length - 1
  return () => {
    const times = acknowledged()
      .slice(from)
      .map(({ ms }) => ms)
    return times.reduce((most, ms, at) => Math.max(most, ms - (times[at - 1] ?? ms)), 0)
  }
}

async function approve(): Promise<void> {
  const refused = await cluster.run('dora', ...DRILL)
  const [, id = ''] = /meridian access approve (\w+)/.exec(refused.err) ?? []
  expect(id, refused.out + refused.err).not.toBe('')
  await cluster.must('bob', 'access', 'approve', id, '--yes')
}

async function expectAsBefore(): Promise<void> {
  expect(await health()).toMatchObject({ status: 'live', drained: false, rangesOwned: 1 })
  expect(await cluster.must('olga', 'keyspace', 'list')).not.toContain('drill-')
  const before = acknowledged().length
  await waitFor('the application to write', () => acknowledged().length > before, PATIENCE)
  const keys = acknowledged().map(({ key }) => key)
  const stored = new Set((await cluster.must('shop', 'scan', 'shop', '--limit', '100000')).match(/\bk\d+\b/g))
  expect(keys.filter((key) => !stored.has(key))).toEqual([])
  say(`all ${keys.length} acknowledged writes of the application are stored`)
}

describe.skipIf(forbidden !== '')(`a drill on three installed hosts${forbidden}`, { timeout: 600_000 }, () => {
  beforeAll(async () => {
    cluster = opened.use(await installCluster(['admin', 'olga', 'dora', 'bob', 'shop']))
    const admin = (line: string) => cluster.must('admin', ...line.split(' '))
    await admin(`keyspace create shop --owner ${LOST} --standbys us-east,ap-southeast`)
    await admin('range policy shop --max-lag any')
    const opens = async () => (await cluster.run('admin', 'range', 'open', 'shop/')).code === 0
    await waitFor('enough nodes to open the range', opens, { ...PATIENCE, everyMs: 1000 })
    await admin(`access role driller ${DRILLER}`)
    await admin('access grant client:dora driller')
    await admin('access grant client:bob driller')
    await admin('access grant client:shop application')
    await admin('access grant client:olga security-officer global-operator')
    const writer = cluster.application(
      fileURLToPath(import.meta.resolve('../../support/outside-writer.ts')),
      'shop',
      'shop',
    )
    opened.defer(() => void writer.kill())
    written = outputOf(writer).text
    await waitFor('the first writes', () => acknowledged().length > 50, { ...PATIENCE, diagnose: () => written.err })
  }, 900_000)
  afterAll(() => opened.disposeAsync(), 120_000)

  it('is refused until the cluster allows drills', async () => {
    expect((await cluster.run('dora', ...DRILL)).err).toContain('meridian config set drills on')
    await cluster.must('olga', 'config', 'set', 'drills', 'on')
  })

  it('loses a region, and measures the RTO that an application has', async () => {
    await approve()
    const outageMs = watchOutage()
    const { code, out, err } = await cluster.run('dora', ...DRILL, '--json')
    expect(code, out + err).toBe(0)
    const { verdict, recoveryMs, recovery } = JSON.parse(out)
    say(`RTO: ${recoveryMs} ms in the report, ${outageMs()} ms for the application`)
    expect(verdict).toBe('passed')
    expect(outageMs()).toBeGreaterThan(OUTAGE_MS_MIN)
    expect(Math.abs(recoveryMs - outageMs()), JSON.stringify(recovery)).toBeLessThan(1000)
    const { lastDrill } = await health()
    expect(lastDrill).toMatchObject({ verdict, recoveryMs: Math.round(recoveryMs), rehearsed: lastDrill.ended })
    await expectAsBefore()
  })

  it('heals by itself when its runner is killed', async () => {
    await approve()
    const outageMs = watchOutage()
    const runner = cluster.begin('dora', ...DRILL)
    opened.defer(() => void runner.kill('SIGKILL'))
    const { text } = outputOf(runner)
    const giveUp = () => (runner.exitCode === null ? undefined : text.out + text.err)
    await waitFor('the takeover', () => outageMs() > OUTAGE_MS_MIN, { ...PATIENCE, giveUp })
    runner.kill('SIGKILL')
    const killedMs = performance.now()
    expect(await health()).toMatchObject({ rangesOwned: 0 })
    const [id = ''] = /drill-[0-9a-f]{8}/.exec(await cluster.must('olga', 'ops', 'list')) ?? []
    const hasEnded = async () => (await json('ops', 'show', id)).operation.ended === true
    await waitFor(`${id} to end`, hasEnded, { ...PATIENCE, everyMs: 2000 })
    say(`healed ${Math.round(performance.now() - killedMs)} ms after SIGKILL; the application waited ${outageMs()} ms`)
    expect((await health()).lastDrill).toMatchObject({ operation: id, verdict: 'abandoned' })
    await expectAsBefore()
  })
})
