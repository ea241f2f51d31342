// The framing of PostgreSQL's wire protocol, for the proxy and the migration login. A "whole" message includes its header.

/** The type byte and the length. */
export const HEADER_BYTES = 5

/**
 * A number is an Int32, and a string ends with a zero. A string has one character for each byte (latin1),
 * so that text passes unchanged in every client encoding.
 */
type Field = number | string | Uint8Array

/** A length and fields: the form of the first packet of a connection. */
export function packet(...fields: readonly Field[]): Buffer {
  const bytes = Buffer.concat([0, ...fields].map(encoded))
  bytes.writeInt32BE(bytes.length)
  return bytes
}

export const message = (type: number, ...fields: readonly Field[]): Buffer =>
  Buffer.concat([Buffer.of(type), packet(...fields)])

function encoded(field: Field): Uint8Array {
  if (typeof field === 'string') return Buffer.from(`${field}\0`, 'latin1')
  if (typeof field !== 'number') return field
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(field | 0)
  return bytes
}

/** Returns the fields of a whole ErrorResponse or NoticeResponse, by their letters. */
export function errorFields(whole: Buffer): Map<string | undefined, string> {
  const fields = whole.toString('utf8', HEADER_BYTES).split('\0')
  return new Map(fields.filter((field) => field !== '').map((field) => [field[0], field.slice(1)]))
}
