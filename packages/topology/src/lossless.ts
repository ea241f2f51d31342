import { rangesOverlap } from './key.ts'
import type { OwnershipChange } from './ownership-rules.ts'
import { rangeIsOpen } from './range-descriptor.ts'
import type { RangeDescriptor } from './range-descriptor.ts'
import type { Generation } from './token.ts'

/** The shards of the range have every write to its keys that was committed in this generation or a later one (T12). */
export function losslessSince({ generation, losslessFrom = generation, losslessTo }: RangeDescriptor): Generation {
  return losslessTo === generation ? losslessFrom : generation
}

/** Notes in each range that gets a new generation that this change loses no write. */
export function asLossless(change: OwnershipChange): OwnershipChange {
  const puts = change.puts.map((put) => {
    const before = change.touched.filter((range) => rangesOverlap(range, put))
    if (!rangeIsOpen(put) || before.every(({ generation }) => generation === put.generation)) return put
    const from = before.map(losslessSince).reduce((a, b) => (a > b ? a : b))
    return { ...put, losslessFrom: from, losslessTo: put.generation }
  })
  return { ...change, puts }
}
