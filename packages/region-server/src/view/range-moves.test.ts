import { EU, transferEntry, US } from '@meridian/global/testing'
import { generation, RangeMap } from '@meridian/topology'
import type { RangeDescriptor, RangeId } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { RangeMoves } from './range-moves.ts'

it('sums the changes of owner by pair and kind, and forgets them after ten minutes', () => {
  const transfer = transferEntry()
  let nowMs = 5000
  let tell: (changed: readonly RangeId[]) => void = () => {}
  const view = {
    ranges: RangeMap.empty.apply([1, 2, 3].map((id) => rangeSample(id)).concat(rangeSample(4, { status: 'vacant' }))),
    range: (id: RangeId): RangeDescriptor | undefined => view.ranges.list().find(({ rangeId }) => rangeId === id),
    journal: new Map([[transfer.operation, transfer]]),
    subscribe: (listener: typeof tell) => ((tell = listener), () => {}),
  }
  const put = (...ranges: RangeDescriptor[]) => {
    view.ranges = view.ranges.apply(ranges)
    tell(ranges.map(({ rangeId }) => rangeId))
  }
  using moves = new RangeMoves(view, () => nowMs)
  const flows = () =>
    moves.flows().map(({ source, target, kind, ranges, moving }) => [source, target, kind, ranges, moving])
  expect(flows()).toEqual([])

  put(rangeSample(1, { status: 'moving', operation: transfer.operation }))
  expect(flows()).toEqual([[US, EU, 'transfer', 0, 1]])

  const moved = { owner: EU, standbys: [US], generation: generation(5) }
  put(rangeSample(1, { ...moved, losslessTo: moved.generation }))
  nowMs += 1000
  put(rangeSample(2, moved), rangeSample(3, moved), rangeSample(4, { ...moved, status: 'vacant' }))
  expect(flows()).toEqual([
    [US, EU, 'takeover', 2, 0],
    [US, EU, 'transfer', 1, 0],
  ])

  nowMs += 600_001
  expect(flows()).toEqual([])
})
