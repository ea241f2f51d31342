import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'
import { MeridianError } from '../errors.ts'

/**
 * The lines of a text, which may end with LF, CRLF or CR. Some programs write CRLF as CRCRLF.
 */
export const linesOf = (text: string): string[] => text.split(/\r{0,2}\n|\r/)

/**
 * Turns the bytes of a user's file into text, without its byte order mark.
 *
 * @param refusal makes the error for bytes that are not text. `what` never quotes the file, which may hold secrets
 * @param encoding that of a file without a byte order mark
 * @throws RangeError if the encoding is not known
 */
export function decodeText(
  bytes: Uint8Array,
  refusal: (what: string, line: number) => Error,
  encoding = 'utf-8',
): string {
  const decoder = new TextDecoder(getBOMEncoding(bytes) ?? encoding, { fatal: true })
  const lineWith = (character: string): number =>
    linesOf(new TextDecoder(decoder.encoding).decode(bytes)).findIndex((line) => line.includes(character)) + 1
  let text: string
  try {
    text = decoder.decode(bytes)
  } catch {
    const name = decoder.encoding.toUpperCase()
    throw refusal(`is not ${name}, so the file has another encoding or is not text`, lineWith('\uFFFD'))
  }
  if (text.includes('\0'))
    throw refusal('has a NUL character, as in a workbook or in UTF-16 without a byte order mark', lineWith('\0'))
  return text
}

/**
 * The text of a file that a person has written: UTF-8, or UTF-16 with a byte order mark. The result has LF as line end.
 *
 * @throws MeridianError CONFIG_INVALID for anything else, in which names would silently change
 */
export function typedText(bytes: Uint8Array, file: string): string {
  const refusal = (what: string, line: number): Error =>
    new MeridianError('CONFIG_INVALID', `${file}:${line}:1 this line ${what}: save it as UTF-8 text`, {
      details: { file },
    })
  // Files that were joined have a mark at the start of each part.
  return linesOf(decodeText(bytes, refusal))
    .join('\n')
    .replaceAll(/^\uFEFF+/gm, '')
}
