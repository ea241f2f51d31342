import { RolloutTarget } from '@meridian/agent'
import type { SubjectHandler } from '@meridian/agent'
import { silentLogger, systemClock } from '@meridian/loop'
import { RolloutServiceDefinition, ViewServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { waitFor } from '@meridian/testkit'
import { makeVersion, NO_VERSION } from '@meridian/topology'
import { expect, test } from 'vitest'
import { startMemoryRegion } from '../../../tests/support/memory-region.ts'
import { run } from '../../../tests/support/run-command.ts'

test('a rollout halts, is shown, taken back, begun again and retried by commands', { timeout: 90_000 }, async () => {
  await using region = await startMemoryRegion()
  const command = (line: string) => run(region.server.address, line)
  const subject = 'parameters/web'
  const app = { has: NO_VERSION, isBroken: true, orders: 0 }
  const parameters: SubjectHandler = {
    check: () => Promise.resolve(),
    observe: () => Promise.resolve({ has: app.has }),
    reach: ({ stage, version }) =>
      Promise.try(() => {
        app.orders += 1
        if (app.isBroken && stage === 'expand') throw new Error('no \u001b[31mspace')
        app.has = version
      }),
  }
  await using stack = new AsyncDisposableStack()
  const stop = new AbortController()
  const means = {
    pool: { channel: () => region.server },
    servers: [region.server.address],
    clock: systemClock,
    log: silentLogger,
    random: Math.random,
  }
  const running = new RolloutTarget({
    ...means,
    as: { application: 'web-1', subjects: [subject] },
    kinds: { parameters },
  }).run(stop.signal)
  stack.defer(() => (stop.abort(), running))
  await waitFor('the first order', () => app.orders > 0)
  const { version, texts } = makeVersion({ subject, parent: NO_VERSION, label: '1', texts: { document: '{}' } })
  await clientOf(RolloutServiceDefinition, region.server).putTexts(
    { texts: [...texts], validateOnly: false },
    { timeoutMs: 60_000 },
  )
  const start = `rollout start ${subject} ${version.digest} --soak 0s`

  expect(await command(`${start} --dry-run`)).toMatchObject({
    exit: 0,
    stdout: expect.stringContaining('would be running'),
  })
  expect(await command(`rollout status ${subject}`)).toMatchObject({ exit: 3 })
  for (const bad of ['rollout status web', `${start} --patience 5`, `${start} --max-failures 101`])
    expect(await command(bad), bad).toMatchObject({ exit: 2 })

  expect(await command(start)).toMatchObject({ exit: 4, stderr: expect.stringContaining('rollout retry') })
  const status = await command(`rollout status ${subject}`)
  expect(status).toMatchObject({ exit: 6, stdout: expect.stringMatching(/eu +app:web-1 +failed +- +no /) })
  expect(status.stdout).not.toContain('\u001b')
  expect(region.sources.facts()?.rollouts).toMatchObject([{ record: { state: 'halted' }, counts: { failed: 1 } }])
  const shown = async () => (await command('status')).stdout
  await expect.poll(shown, { timeout: 60_000 }).toMatch(/1 rollout halted\n.*parameters\/web.*app:web-1/)
  const halts = async () => {
    const { overview } = await clientOf(ViewServiceDefinition, region.server).getOverview({}, { timeoutMs: 60_000 })
    return overview?.problems.filter(({ kind }) => kind === 'rollout-halted').map(({ text }) => text)
  }
  expect(await halts()).toEqual([expect.stringContaining('parameters/web has halted: 1 of 1 target failed')])
  expect((await command('ops list')).stdout).toMatch(/halted +roll out version 1 of parameters\/web/)
  expect(await command(`rollout rollback ${subject}`)).toMatchObject({
    exit: 0,
    stdout: expect.stringContaining('aborted'),
  })

  expect(await command(`rollout start ${subject} --soak 0s`)).toMatchObject({ exit: 4 })
  app.isBroken = false
  expect(await command(`rollout retry ${subject}`)).toMatchObject({
    exit: 0,
    stdout: expect.stringContaining('version 1 is active'),
  })
  expect(JSON.parse((await command('rollout list --json')).stdout)).toMatchObject({
    rollouts: [{ subject, state: 'done', active: version }],
  })
  expect(await command(`rollout rollback ${subject}`)).toMatchObject({
    exit: 4,
    stderr: expect.stringContaining('a new version'),
  })
  await expect.poll(halts, { timeout: 60_000 }).toEqual([])
  expect([...region.fatal, ...region.errors]).toEqual([])
})
