import type { MessageClock } from '@meridian/hlc'
import { encoded } from '@meridian/protocol'
import type { MessageType } from './definition.ts'

/**
 * Every message ends with the greatest stamp that its sender knows: milliseconds and counter as a fixed64 in field
 * 2047. None of our messages uses this field, and every decoder skips it. The stamp is in the message and not in the
 * metadata, because each message of a stream needs its own. Metadata exists only before the first message and after the
 * last.
 */
const TAG = [0xf9, 0x7f] as const
const FIELD_BYTES = 10
const TWO_POW_32 = 2 ** 32

/** @param hlc clock of the sender; without one, the message has no stamp */
export function encodeMessage<T>(type: MessageType<T>, message: T, hlc: MessageClock | undefined): Buffer {
  return encoded(type, message, hlc && stampField(hlc))
}

/** Decodes a message, after `hlc` has merged its stamp. */
export function decodeMessage<T>(type: MessageType<T>, bytes: Uint8Array, hlc: MessageClock | undefined): T {
  receiveStamp(bytes, hlc)
  return type.decode(bytes)
}

/** The field at the end of each message. */
export function stampField({ last }: MessageClock): Buffer {
  const field = Buffer.allocUnsafe(FIELD_BYTES)
  field[0] = TAG[0]
  field[1] = TAG[1]
  field.writeUInt16LE(last.counter, 2)
  field.writeUInt32LE(last.wallMs % TWO_POW_32, 4)
  field.writeUInt16LE(Math.floor(last.wallMs / TWO_POW_32), 8)
  return field
}

/** Other senders add no stamp, but their message may end like one by chance. The clock then merges a harmless value. */
export function receiveStamp(bytes: Uint8Array, hlc: MessageClock | undefined): void {
  const at = bytes.length - FIELD_BYTES
  if (hlc === undefined || at < 0 || bytes[at] !== TAG[0] || bytes[at + 1] !== TAG[1]) return
  const view = new DataView(bytes.buffer, bytes.byteOffset + at, FIELD_BYTES)
  const wallMs = view.getUint16(8, true) * TWO_POW_32 + view.getUint32(4, true)
  hlc.receive({ wallMs, counter: view.getUint16(2, true), origin: SENDER })
}

/** The origin only breaks ties between equal stamps. Merging ignores it. */
const SENDER = 'message'
