import { isUtf8 } from 'node:buffer'

const NOT_ASCII = /[\x80-\xff]/g
/** In these encodings, the second byte of a character can look like ASCII, for example like a backslash. */
const CHARACTERS: ReadonlyMap<string | undefined, RegExp> = new Map([
  ...['SJIS', 'SHIFT_JIS_2004'].map((name) => [name, /[\xa1-\xdf]|[\x80-\xff].?/gs] as const),
  ...['BIG5', 'GBK', 'GB18030', 'JOHAB', 'UHC'].map((name) => [name, /[\x80-\xff].?/gs] as const),
])

const asSurrogates = (bytes: string): string =>
  String.fromCharCode(...Array.from(bytes, (byte) => 0xd8_00 + byte.charCodeAt(0)))

/**
 * Decodes the text of a statement for the analyzer. Each byte that cannot be decoded becomes a lone surrogate, so only the literal or
 * the name that contains it is unknown.
 *
 * @param bytes one character for each byte
 * @param encoding the session's `client_encoding`
 */
export function decodeSql(bytes: string, encoding: string | undefined): string {
  if (encoding === 'LATIN1' || bytes.search(NOT_ASCII) < 0) return bytes
  const buffer = Buffer.from(bytes, 'latin1')
  if (encoding === 'UTF8' && isUtf8(buffer)) return buffer.toString()
  return bytes.replaceAll(CHARACTERS.get(encoding) ?? NOT_ASCII, asSurrogates)
}
