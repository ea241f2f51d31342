import type { BalanceRegionResponse } from '@meridian/protocol'
import { expect, it } from 'vitest'
import { balanceJson, balanceLines, balanceProgress } from './print-balance.ts'
import { plain } from '../../print/paint.ts'

const LAYOUT = { width: 80, paint: plain }
const told = (toMove: number, imbalance: number, waits = ''): BalanceRegionResponse => ({
  paused: false,
  waits,
  moving: 0,
  replicas: { toMove, imbalance, imbalanceAfter: 1 },
  leaders: { toMove: 1, imbalance: 1.5, imbalanceAfter: 1 },
})

it('shows what would move, and afterwards what has changed', () => {
  const first = told(12, 2, 'node n4 is down and has 3 replicas')
  expect(balanceLines(first, first, LAYOUT)).toEqual([
    '             to move  imbalance  after',
    'replicas          12       2.00   1.00',
    'leaderships        1       1.50   1.00',
    expect.stringMatching(/^imbalance: what the fullest node has/),
    expect.stringContaining('explain node'),
    'nothing moves now: node n4 is down and has 3 replicas',
  ])
  expect(balanceLines(first, told(0, 1.05), LAYOUT)[1]).toBe('replicas           0       2.00   1.05')
  expect(balanceJson(first, told(0, 1.05))).toMatchObject({
    waits: null,
    replicas: { toMove: 0, imbalanceBefore: 2, imbalance: 1.05 },
  })
  expect(balanceProgress(told(1, 1.2))).toBe('1 replica and 1 leadership to move, 0 on the way')
})
