import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib'
import { MeridianError } from '@meridian/topology'
import { GetSnapshotResponse } from './generated.ts'
import type { WireRecord } from './generated.ts'

/** As for a message. A forged chunk must not fill the memory before its signature is checked. */
const BYTES_MAX = 4 * 1024 * 1024

/** The field `compressed` of a chunk with these records. */
export function compressRecords(records: WireRecord[]): Buffer {
  const bytes = GetSnapshotResponse.encode({ position: undefined, records, digest: '', signed: undefined }).finish()
  return zstdCompressSync(bytes, { params: { [constants.ZSTD_c_compressionLevel]: 1 } })
}

/** @throws MeridianError UNAVAILABLE if the chunk is damaged or too large */
export function recordsOfChunk({ records, compressed }: GetSnapshotResponse): readonly WireRecord[] {
  if (compressed === undefined) return records
  try {
    return GetSnapshotResponse.decode(zstdDecompressSync(compressed, { maxOutputLength: BYTES_MAX })).records
  } catch (cause) {
    throw new MeridianError('UNAVAILABLE', 'a chunk of the snapshot cannot be read', { cause })
  }
}
