import { expect, it } from 'vitest'
import { isShutdownLast } from './clean-shutdown.ts'

const SIZES = { pageBytes: 8192, segmentBytes: 2 ** 24 }
const PAGE = 5 * SIZES.segmentBytes + 3 * SIZES.pageBytes

function checkpoint(redoLsn: number, info = 0): Buffer {
  const record = Buffer.alloc(120)
  record.writeUInt32LE(114)
  record.writeUInt8(info, 16)
  record.writeBigUInt64LE(BigInt(redoLsn), 26)
  return record
}

it.each([8, 24, 32, 112, 120, 400])(
  'finds a shutdown checkpoint that begins %i bytes before the end of a page',
  (left) => {
    const record = checkpoint(PAGE - left)
    const rest = left < record.length ? [Buffer.alloc(24, 0xff), record.subarray(left)] : []
    const wal = Buffer.concat([Buffer.alloc(64, 1), record.subarray(0, left), ...rest])
    expect(isShutdownLast(wal, PAGE - left - 64, SIZES)).toBe(true)
  },
)

it('finds one at the start of a segment, as after the switch of an archiving server', () => {
  const start = 5 * SIZES.segmentBytes
  expect(isShutdownLast(Buffer.concat([Buffer.alloc(40, 0xff), checkpoint(start + 40)]), start, SIZES)).toBe(true)
})

it.each([
  ['an online checkpoint', checkpoint(PAGE + 64, 0x10)],
  ['a record with another LSN', checkpoint(PAGE)],
  ['a shutdown checkpoint that another record follows', Buffer.concat([checkpoint(PAGE + 64), Buffer.alloc(32, 1)])],
])('is not deceived by %s', (_, wal) => {
  expect(isShutdownLast(wal, PAGE + 64, SIZES)).toBe(false)
})
