import { closeSync, openSync, readSync } from 'node:fs'
import { open } from 'node:fs/promises'

const KIB = 1024
const MIB = 1024 * KIB
const CHUNK_BYTES = 64 * KIB
/** Node cannot read 2 GiB in one call. */
const READ_BYTES_MAX = 1024 * MIB
/** Limit for configuration, certificates, keys and logins, bytes. Such a file normally has a few thousand. */
export const SMALL_FILE_BYTES_MAX = MIB

/** A file exceeds the limit of its reader. */
export class FileTooLargeError extends Error {
  readonly code = 'EFBIG'
  /** The message without the path. */
  readonly reason: string

  constructor(path: string, bytesMax: number) {
    const limit = bytesMax % MIB === 0 ? `${bytesMax / MIB} MiB` : `${bytesMax} bytes`
    const reason = `it is larger than the limit of ${limit}; check that it is the right file`
    super(`${path}: ${reason}`)
    this.name = 'FileTooLargeError'
    this.reason = reason
  }
}

/**
 * Reads a whole file, and stops at the limit. It counts what it reads, because pipes and devices have no size.
 *
 * @throws FileTooLargeError; the errors of `readFile`
 */
export async function readFileUpTo(path: string, bytesMax: number = SMALL_FILE_BYTES_MAX): Promise<Buffer> {
  await using file = await open(path)
  const { size } = await file.stat()
  if (size > bytesMax) throw new FileTooLargeError(path, bytesMax)
  const chunks: Buffer[] = []
  for (let total = 0; total <= bytesMax;) {
    const { buffer, bytesRead } = await file.read(
      Buffer.alloc(total < size ? Math.min(size - total, READ_BYTES_MAX) : CHUNK_BYTES),
    )
    if (bytesRead === 0) return chunks.length === 1 && chunks[0] !== undefined ? chunks[0] : Buffer.concat(chunks)
    // A pipe may give a few bytes at a time: keep only those.
    chunks.push(bytesRead === buffer.length ? buffer : Buffer.from(buffer.subarray(0, bytesRead)))
    total += bytesRead
  }
  throw new FileTooLargeError(path, bytesMax)
}

/** As {@link readFileUpTo}, for small files that are needed at once. */
export function readFileUpToSync(path: string, bytesMax: number = SMALL_FILE_BYTES_MAX): Buffer {
  const file = openSync(path, 'r')
  try {
    const [chunks, buffer] = [[] as Buffer[], Buffer.alloc(CHUNK_BYTES)]
    for (let total = 0; total <= bytesMax;) {
      const bytesRead = readSync(file, buffer)
      if (bytesRead === 0) return Buffer.concat(chunks)
      chunks.push(Buffer.from(buffer.subarray(0, bytesRead)))
      total += bytesRead
    }
    throw new FileTooLargeError(path, bytesMax)
  } finally {
    closeSync(file)
  }
}
