import { BinaryWriter } from '@bufbuild/protobuf/wire'

/** The encoder that the generator creates for a message. */
export interface Encoder<T> {
  encode(message: T, writer?: BinaryWriter): { finish(): Uint8Array }
}

/** V8 keeps such arrays in its heap. To ask for their `buffer` moves them out of it, which costs more than a copy. */
const IN_HEAP_BYTES_MAX = 64

/** A new writer would grow its buffer step by step for each message, and copy all bytes at each step. */
let shared: BinaryWriter | undefined

/** The bytes of a message, followed by `end`. They belong to the caller. */
export function encoded<T>(type: Encoder<T>, message: T, end?: Uint8Array): Buffer {
  const writer = shared ?? new BinaryWriter()
  // A writer is not used again after an error, because it holds half a message.
  shared = undefined
  const written = type.encode(message, writer)
  if (written !== writer) writer.raw(written.finish())
  if (end !== undefined) writer.raw(end)
  const bytes = writer.finish()
  shared = writer
  return bytes.length <= IN_HEAP_BYTES_MAX
    ? Buffer.from(bytes)
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
