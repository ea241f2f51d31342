import { expect, it } from 'vitest'
import { worldLines } from '../../../../lab/src/commands/world-report.ts'

it('the end of a log is printed line by line', () => {
  const exited = { kind: 'exited', name: 'us-east/nats', exit: 'code 1', logTail: 'one\ntwo', again: false } as const
  expect(worldLines({ kind: 'process', event: exited }).map((line) => line.trim())).toEqual([
    'us-east/nats exited (code 1); last lines of its log:',
    'one',
    'two',
  ])
  expect(worldLines({ kind: 'process', event: { ...exited, logTail: '' } }).map((line) => line.trim())).toEqual([
    'us-east/nats exited (code 1)',
  ])
  // A process that is tried for hours must not fill the terminal.
  expect(worldLines({ kind: 'process', event: { ...exited, again: true } })).toHaveLength(1)
})
