import { expect, it } from 'vitest'
import { startMemoryRegion } from '../../support/memory-region.ts'
import { run } from '../../support/run-command.ts'
import { stepWallClock } from '../../support/steady-clock.ts'

it('commands succeed right after the wall clock has stepped, as it does when a paused machine resumes', async () => {
  await using region = await startMemoryRegion()
  for (const line of ['keyspace create shop --owner eu --standbys none', 'takeovers pause --for 1h --reason test']) {
    stepWallClock(2700)
    const { exit, stderr } = await run(region.server.address, line)
    expect({ exit, stderr }).toEqual({ exit: 0, stderr: expect.not.stringContaining('error') })
  }
  expect(region.warnings).toContain('clocks disagree')
}, 120_000)
