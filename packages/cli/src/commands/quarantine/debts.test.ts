import type { LossReport, ShardPosition } from '@meridian/protocol'
import {
  EMPTY_KEY,
  generation,
  incarnation,
  keyOfText,
  nodeId,
  RangeMap,
  regionId,
  restoreFloor,
} from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { plain } from '../../print/paint.ts'
import { keptLines, quarantineLines } from './print.ts'
import { debtOf } from './debts.ts'

const M = keyOfText('m')
const LEFT = rangeSample(1, { start: EMPTY_KEY, end: M, generation: generation(4) })
const TAKEN = { generation: generation(5) }
const CUT = { ...TAKEN, losslessFrom: generation(4), losslessTo: generation(5) }
const RESTORED = { generation: generation(restoreFloor(incarnation(2)) + 1n) }
const NONE = Buffer.alloc(0)
const LOG: ShardPosition = {
  shardId: '2.0',
  role: 'none',
  promised: { generation: 4n, epoch: 1n },
  lastToken: { generation: 4n, epoch: 1n },
  lastIndex: 9n,
  commitIndex: 9n,
  installing: false,
  quarantinedEntries: 0n,
  replicas: [],
  losses: undefined,
}

it.each<[string, Partial<RangeDescriptor>, Partial<LossReport> | undefined, RegExp | undefined]>([
  ['some of its keys were taken over', TAKEN, {}, /has not compared/],
  ['it is compared', TAKEN, { compared: true }, undefined],
  ['its quarantine is not checked', TAKEN, { compared: true, unchecked: true }, /sent again/],
  ['other keys were taken over', TAKEN, { end: Buffer.from('m') }, undefined],
  ['its range was only cut', CUT, {}, undefined],
  ['a backup was restored', RESTORED, {}, undefined],
  ['its keyspace is gone', TAKEN, { keyspace: 'gone', unchecked: true }, undefined],
])('a log of generation 4 owes a list or not: %s', (_, right, losses, debt) => {
  const ranges = RangeMap.empty.apply([LEFT, rangeSample(2, { start: M, end: EMPTY_KEY, ...right })])
  const position = {
    ...LOG,
    losses: losses && { keyspace: LEFT.keyspace, start: NONE, end: NONE, compared: false, unchecked: false, ...losses },
  }
  expect(debtOf(position, ranges)).toEqual(debt && expect.stringMatching(debt))
})

it('a quarantine is not called empty while a list is owed', () => {
  const layout = { width: 80, paint: plain }
  const [region, node] = [regionId('us'), nodeId('us-n1')]
  const pending = [
    { region, node, shardId: '1.0', why: 'has not compared' },
    { region, node, shardId: '1.1', why: 'has not compared' },
    { region: regionId('eu'), node: null, shardId: null, why: 'is not known' },
  ]
  const unknown = expect.stringMatching(/^not known yet/)
  expect(quarantineLines([], [], layout, pending)).toEqual([
    unknown,
    'us-n1 of us has not compared (2 shards)',
    'eu is not known',
  ])
  expect(quarantineLines([], [{ region, node, error: '' }], layout)).toEqual([unknown, 'us-n1 of us gave no answer'])
  expect(keptLines([], false, layout, false)).toEqual([unknown])
})
