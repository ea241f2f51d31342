import type { Client } from 'pg'
import { rows } from '../../db/connection.ts'

// Tells a switchover from a failover, by the last WAL record that the promoted server has replayed. A primary that shuts down
// cleanly ends its WAL with a shutdown checkpoint, so a standby that has replayed this record has all its commits.
//
// No SQL function shows the record to a role without special privileges. But the agent's role may replicate, so it reads the
// record's bytes with the command START_REPLICATION of physical replication.

/** WAL records begin at multiples of this. */
const WORD_BYTES = 8
/** More than a checkpoint record with a page header inside it. */
const TAIL_BYTES = 256
/** The header of a WAL page, which is longer on the first page of a segment. */
const PAGE_HEADER_BYTES = { first: 40, other: 24 }
/** The offsets of the fields of a record, and of the redo LSN in the data of a checkpoint. */
const RECORD = { length: 0, info: 16, resourceManager: 17, redo: 26 }
/** The byte `w`, and three numbers, precede the WAL in a message XLogData. */
const XLOG_DATA = { tag: 0x77, headerBytes: 25 }

interface WalSizes {
  readonly pageBytes: number
  readonly segmentBytes: number
}

const SIZES = `select current_setting('wal_block_size')::int as "pageBytes",
  pg_size_bytes(current_setting('wal_segment_size'))::int as "segmentBytes"`

export const formatLsn = (lsn: number): string =>
  [Math.floor(lsn / 2 ** 32), lsn % 2 ** 32].map((half) => half.toString(16).toUpperCase()).join('/')

/**
 * Whether the WAL record that ends at `endLsn` is a shutdown checkpoint.
 *
 * @param sender a replication connection, which is of no use afterwards
 * @throws if the server has removed that WAL, or allows no physical replication
 */
export async function endsWithShutdown(sender: Client, endLsn: number): Promise<boolean> {
  const [sizes] = await rows<WalSizes>(sender, SIZES)
  if (sizes === undefined) return false
  // The present timeline has a copy of only the last segment of the former one.
  const startLsn = Math.max(endLsn - TAIL_BYTES, endLsn - 1 - ((endLsn - 1) % sizes.segmentBytes))
  return isShutdownLast(await readWal(sender, startLsn, endLsn), startLsn, sizes)
}

function readWal(sender: Client, startLsn: number, endLsn: number): Promise<Buffer> {
  const { promise, resolve, reject } = Promise.withResolvers<Buffer>()
  let wal = Buffer.alloc(0)
  sender.connection.on('copyData', ({ chunk }: { chunk: Buffer }) => {
    if (chunk[0] !== XLOG_DATA.tag || startLsn + wal.length >= endLsn) return
    wal = Buffer.concat([wal, chunk.subarray(XLOG_DATA.headerBytes)])
    if (startLsn + wal.length >= endLsn) resolve(wal.subarray(0, endLsn - startLsn))
  })
  // The command streams until the connection ends.
  sender
    .query(`START_REPLICATION PHYSICAL ${formatLsn(startLsn)}`)
    .then(() => reject(new Error('the server has stopped sending WAL')), reject)
  return promise
}

/**
 * Whether these bytes of WAL end with a shutdown checkpoint. That is the record 0 of the resource manager 0, and it names its
 * own LSN as the redo LSN. A big-endian server never has one.
 */
export function isShutdownLast(wal: Buffer, startLsn: number, { pageBytes, segmentBytes }: WalSizes): boolean {
  const isInHeader = (lsn: number): boolean =>
    lsn % segmentBytes < PAGE_HEADER_BYTES.first || lsn % pageBytes < PAGE_HEADER_BYTES.other
  const lsns = Array.from({ length: wal.length / WORD_BYTES }, (_, at) => startLsn + at * WORD_BYTES).filter(
    (lsn) => !isInHeader(lsn),
  )
  const words = Buffer.concat(lsns.map((lsn) => wal.subarray(lsn - startLsn, lsn - startLsn + WORD_BYTES)))
  return lsns.some((lsn, at) => {
    const record = words.subarray(at * WORD_BYTES)
    return (
      record.length >= RECORD.redo + WORD_BYTES &&
      Math.ceil(record.readUInt32LE(RECORD.length) / WORD_BYTES) * WORD_BYTES === record.length &&
      record.readUInt8(RECORD.info) === 0 &&
      record.readUInt8(RECORD.resourceManager) === 0 &&
      record.readBigUInt64LE(RECORD.redo) === BigInt(lsn)
    )
  })
}
