import { fetchAnyPort } from '@meridian/loop'
import { freePort, tempDir } from '@meridian/testkit'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { REGION, startMemoryRegion } from '../../support/memory-region.ts'
import type { MemoryRegion } from '../../support/memory-region.ts'
import { run } from '../../support/run-command.ts'
import { ServerMetrics } from '../../../packages/server/src/monitoring/server-metrics.ts'

let region: MemoryRegion
beforeAll(async () => {
  region = await startMemoryRegion()
}, 90_000)
afterAll(() => region[Symbol.asyncDispose]())

const PATIENCE = { timeout: 60_000 }

async function json(line: string) {
  const { exit, stdout } = await run(region.server.address, `${line} --json`)
  return { exit, ...JSON.parse(stdout) }
}

test('residency clear removes the rule of a range or of its keyspace, and leaves the other', async () => {
  await json('keyspace create shop --owner eu --residency eu')
  await json('residency set shop/a --regions eu')
  const rules = async () => (await json('residency show shop')).ranges.map((each) => [each.ofRange, each.ofKeyspace])
  expect(await json('residency clear shop/a --dry-run')).toMatchObject({ exit: 0, dryRun: true, changed: 1 })
  expect(await json('residency clear shop/a --expect-generation 99')).toMatchObject({
    error: { code: 'GENERATION_MISMATCH' },
  })
  expect(await rules()).toEqual([[['eu'], ['eu']]])
  expect(await json('residency clear shop/a')).toMatchObject({ exit: 0, changed: 1 })
  expect(await rules()).toEqual([[null, ['eu']]])
  expect(await run(region.server.address, 'residency clear shop')).toMatchObject({
    exit: 0,
    stdout: expect.stringContaining('anywhere'),
  })
  expect(await rules()).toEqual([[null, null]])
  expect((await run(region.server.address, 'residency clear shop')).stdout).toContain('it has no such rule')
  expect(await json('residency clear none')).toMatchObject({ error: { code: 'KEYSPACE_UNKNOWN' } })
})

test('/readyz and the metrics show a pause of takeovers while it lasts, and the server stays ready', async () => {
  await using dir = await tempDir('pause')
  const metrics = `127.0.0.1:${await freePort()}`
  await using _ = await new ServerMetrics(
    REGION,
    { id: 'eu-s1', listen: metrics, advertise: metrics, metrics },
    dir.path,
  ).open(region.sources)
  const get = async (path: string) => {
    const answer = await fetchAnyPort(`http://${metrics}${path}`)
    return { status: answer.status, body: await answer.text() }
  }
  const gauge = async () => /^meridian_takeovers_paused\S* (\d)$/m.exec((await get('/metrics')).body)?.[1]
  expect(await gauge()).toBe('0')
  expect(await json('takeovers pause --for 1h --reason cables --operation once')).toMatchObject({ exit: 0 })
  await expect.poll(gauge, PATIENCE).toBe('1')
  await expect
    .poll(() => get('/readyz'), PATIENCE)
    .toMatchObject({ status: 200, body: expect.stringMatching(/paused.*cables/) })
  expect(await json('takeovers resume')).toMatchObject({ exit: 0 })
  await expect.poll(gauge, PATIENCE).toBe('0')
  expect((await get('/readyz')).body).not.toContain('cables')
  await json('takeovers pause --for 1h --reason cables --operation once')
  expect(JSON.stringify(await json('takeovers status'))).not.toContain('cables')
})
