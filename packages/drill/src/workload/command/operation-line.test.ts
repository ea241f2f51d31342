import { Recorder } from '@meridian/history'
import { expect, it } from 'vitest'
import { judgeWorkload } from '../judge-workload.ts'
import { recordQuarantinedKeys } from './command-workload.ts'
import { OperationLines } from './operation-line.ts'

const NOW_MS = 1_800_000_000_000
const at = (ms: number) => ({ began: NOW_MS - 1000 + ms, ended: NOW_MS - 990 + ms })
const WRITE = { op: 'write', key: 'eu/a', value: 'v', status: 'ok', ...at(0) }

function recorded(...lines: readonly unknown[]): Recorder {
  const recorder = new Recorder(() => 5e9)
  const ranges = [{ prefix: 'eu/', owner: 'eu' }]
  recorder.record({ kind: 'drill.workload', keyspace: 'k', ranges, clients: [{ name: 'c', region: 'us' }] })
  const reader = new OperationLines(recorder, 'k', ['eu/'], () => NOW_MS)
  for (const line of lines) reader.record('c', typeof line === 'string' ? line : JSON.stringify(line))
  return recorder
}

it('gives a write the times that the program has measured', () => {
  expect(recorded(WRITE).events[1]).toMatchObject({ kind: 'write', key: 'eu/a', value: '=v', t0: 3.998e9, t: 4.012e9 })
})

it.each([
  ['hello', 'not JSON'],
  [[], 'expected object'],
  [{ ...WRITE, op: 'delete' }, 'op: '],
  [{ ...WRITE, status: 'fine' }, 'status: '],
  [{ ...WRITE, key: 'us/a' }, 'key must begin with one of eu/'],
  [{ ...WRITE, key: `eu/${'k'.repeat(5000)}` }, 'bytes'],
  [{ ...WRITE, began: NOW_MS / 1000 }, 'ms since 1970'],
  [{ ...WRITE, began: NOW_MS }, 'in this order'],
  [{ ...WRITE, value: 'w' }, 'another value'],
])('refuses wrong line %#', (line, why) => {
  expect(() => recorded(WRITE, line)).toThrow(why)
})

it.each([
  ['v', 'valid'],
  [null, 'invalid'],
])('judges a program that read %s after its write, and lost another one', (value, search) => {
  const read = { op: 'read', status: 'ok', ...at(100) }
  const recorder = recorded(
    WRITE,
    { ...WRITE, key: 'eu/lost' },
    { ...read, key: 'eu/a', value },
    { ...read, key: 'eu/lost', value: 'v' },
    { ...read, key: 'eu/not-reported-yet', value: 'v' },
  )
  recorder.record({ kind: 'row', keyspace: 'k', key: 'eu/a', value: '=v', index: '7' })
  recorder.record({ kind: 'scan', keyspace: 'k', rows: 1 })
  recordQuarantinedKeys(recorder, ['eu/a', 'eu/lost'])
  const { claims, lost } = judgeWorkload(recorder.events)
  expect(claims.map(({ claim, verdict }) => [claim, verdict])).toEqual([
    ['no-loss', 'valid'],
    ['declared', 'valid'],
    ['registers-search', search],
  ])
  expect(lost).toMatchObject([{ key: 'eu/lost', declared: true }])
})
