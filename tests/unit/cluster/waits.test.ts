import { expect, it, vi } from 'vitest'
import { knownStep } from '../../support/agent-steps.ts'
import { CommandError, RANGE_CHANGING, untilWith } from '../../support/command-error.ts'

const until = untilWith({ everyMs: 0 })
const failingOnce = (exit, output) =>
  vi
    .fn()
    .mockRejectedValueOnce(new CommandError('tenant move', exit, output))
    .mockResolvedValue('moved')

it.each([
  [4, 'operation 1\nerror RANGE_BUSY: it is being split', RANGE_CHANGING],
  [4, '{\n "error": {\n  "code": "RANGE_BUSY" } }', RANGE_CHANGING],
  [6, '1 standby lags', ['FINDINGS']],
])('a wait retries exit %i with %j only if it names that error', async (exit, output, retried) => {
  expect(await until('the move', failingOnce(exit, output), retried)).toBe('moved')
  await expect(until('the move', failingOnce(exit, output))).rejects.toThrow(output)
})

it('a test cannot wait for a step that does not exist', () => {
  expect(knownStep('freeze-fence')).toBe('freeze-fence')
  expect(() => knownStep('freeze')).toThrow('no step')
})
