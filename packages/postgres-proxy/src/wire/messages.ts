// Constants, builders and parsers for the messages of PostgreSQL's wire protocol, version 3. A "whole" message includes its
// header.

import { errorFields, HEADER_BYTES, message, reasonDetail, reasonIn } from '@meridian/postgres/routing'
import { SqlError, SQLSTATE, violation } from './sql-error.ts'

export { errorFields, HEADER_BYTES, message, packet } from '@meridian/postgres/routing'

const byte = (letter: string): number => letter.charCodeAt(0)

/** Types of the messages that a client sends. */
export const CLIENT = {
  bind: byte('B'),
  close: byte('C'),
  copyData: byte('d'),
  copyDone: byte('c'),
  copyFail: byte('f'),
  describe: byte('D'),
  execute: byte('E'),
  flush: byte('H'),
  functionCall: byte('F'),
  parse: byte('P'),
  password: byte('p'),
  query: byte('Q'),
  sync: byte('S'),
  terminate: byte('X'),
} as const

/** Types of the messages of a server that the proxy looks at. */
export const SERVER = {
  authentication: byte('R'),
  backendKey: byte('K'),
  bindComplete: byte('2'),
  closeComplete: byte('3'),
  commandComplete: byte('C'),
  copyData: byte('d'),
  copyIn: byte('G'),
  dataRow: byte('D'),
  emptyQuery: byte('I'),
  error: byte('E'),
  negotiate: byte('v'),
  noData: byte('n'),
  notice: byte('N'),
  notification: byte('A'),
  parameter: byte('S'),
  parameterDescription: byte('t'),
  parseComplete: byte('1'),
  portalSuspended: byte('s'),
  ready: byte('Z'),
  rowDescription: byte('T'),
} as const

/** The first field of an authentication message. */
export const AUTHENTICATION = { ok: 0, sasl: 10, saslContinue: 11, saslFinal: 12 } as const

/** The first field of the packet with which a connection begins. */
export const OPENING = {
  version3: 3 << 16,
  cancel: 80_877_102,
  tls: 80_877_103,
  gss: 80_877_104,
  /** Meridian's own code for a cancel request that another proxy has passed on. */
  passedCancel: 80_877_200,
} as const

/** The status of ReadyForQuery outside a transaction. */
export const IDLE = byte('I')
export const IN_TRANSACTION = byte('T')
/** The status in an aborted transaction. */
export const FAILED = byte('E')

export const int16 = (value: number): Buffer => Buffer.of(value >> 8, value & 0xff)

/** The bytes of `text` in UTF-8, as a string field. */
export const asBytes = (text: string): string => Buffer.from(text).toString('latin1')

/** Reverses `asBytes`. @throws SqlError if the bytes are not UTF-8 */
export function asText(bytes: string, what: string): string {
  const text = Buffer.from(bytes, 'latin1').toString()
  if (asBytes(text) !== bytes) throw new SqlError(SQLSTATE.invalidValue, `${what} is not valid UTF-8`)
  return text
}

export const FLUSH = message(CLIENT.flush)

export const ready = (status: number): Buffer => message(SERVER.ready, Buffer.of(status))

/** The ErrorResponse that ends a session. */
export const fatal = (error: SqlError): Buffer => errorResponse('FATAL', error)

export function errorResponse(
  severity: 'ERROR' | 'FATAL' | 'WARNING',
  { code, message: text, hint, reason }: SqlError,
): Buffer {
  const fields = [`S${severity}`, `V${severity}`, `C${code}`, `M${text}`]
  // `reason` is Meridian's stable name for why it refuses a statement. It travels in the DETAIL field, as `Reason:
  // tenant-change.`
  if (reason !== undefined) fields.push(`D${reasonDetail(reason)}`)
  if (hint !== undefined) fields.push(`H${hint}`)
  const type = severity === 'WARNING' ? SERVER.notice : SERVER.error
  return message(type, ...fields.map((field) => asBytes(field.replaceAll('\0', ''))), '')
}

/** Parses a whole ErrorResponse. */
export function errorOf(whole: Buffer): SqlError {
  const found = errorFields(whole)
  return new SqlError(
    found.get('C') ?? SQLSTATE.internal,
    found.get('M') ?? 'no message',
    found.get('H'),
    reasonIn(found.get('D')),
  )
}

/** Splits bytes into messages. Returns none at all if any is incomplete. */
export function messagesOf(bytes: Buffer): Buffer[] {
  const messages: Buffer[] = []
  for (let at = 0; at < bytes.length;) {
    const size = at + HEADER_BYTES <= bytes.length ? 1 + bytes.readInt32BE(at + 1) : 0
    if (size < HEADER_BYTES || at + size > bytes.length) return []
    messages.push(bytes.subarray(at, (at += size)))
  }
  return messages
}

const LONG_BYTES = 64 * 1024
/** The last long string of each buffer. A message that waits is read many times, and its bytes never change. */
const longStrings = new WeakMap<ArrayBufferLike, { readonly offset: number; readonly text: string }>()

function longString(bytes: Buffer, start: number, end: number): string {
  const offset = bytes.byteOffset + start
  let known = longStrings.get(bytes.buffer)
  if (known?.offset !== offset)
    longStrings.set(bytes.buffer, (known = { offset, text: bytes.toString('latin1', start, end) }))
  return known.text
}

/** Reads the fields of one message in order, strings as latin1. Each method throws SqlError if the message ends too early. */
export class Fields {
  readonly #bytes: Buffer
  #at: number

  constructor(bytes: Buffer, at: number = HEADER_BYTES) {
    this.#bytes = bytes
    this.#at = at
  }

  int16(): number {
    return this.#bytes.readUInt16BE(this.#skip(2))
  }

  int32(): number {
    return this.#bytes.readInt32BE(this.#skip(4))
  }

  string(): string {
    const start = this.#at
    if (this.#bytes[start] === 0) {
      this.#at++
      return ''
    }
    const end = this.#bytes.indexOf(0, start)
    if (end < 0) throw violation('a string in a message has no end')
    this.#at = end + 1
    return end - start > LONG_BYTES ? longString(this.#bytes, start, end) : this.#bytes.toString('latin1', start, end)
  }

  /** A value with its length before it; undefined for NULL. */
  value(): string | undefined {
    const length = this.int32()
    return length === -1 ? undefined : this.bytes(length).toString('latin1')
  }

  bytes(length: number): Buffer {
    return this.#bytes.subarray(this.#skip(length), this.#at)
  }

  rest(): Buffer {
    return this.bytes(this.#bytes.length - this.#at)
  }

  /** @returns where the skipped bytes begin */
  #skip(length: number): number {
    if (length < 0 || this.#at + length > this.#bytes.length) throw violation('a message is shorter than its fields')
    return (this.#at += length) - length
  }
}
