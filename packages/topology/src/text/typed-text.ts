import { MeridianError } from '../errors.ts'

/** Begins with `#` after a space, or is a line that begins with `;`. */
const COMMENT = /(^|\s)#.*|^\s*;.*/s

/**
 * The lines of a text, which may end with LF, CRLF or CR. Some programs write CRLF as CRCRLF.
 */
export const linesOf = (text: string): string[] => text.split(/\r{0,2}\n|\r/)

/**
 * The text of a file that a person has written: UTF-8, or UTF-16 as PowerShell and spreadsheets save it. The result has no
 * byte order mark, and LF as line end.
 *
 * @throws MeridianError CONFIG_INVALID for anything else, in which names would silently change. It never quotes the file
 */
export function typedText(bytes: Uint8Array, file: string): string {
  const refuse = (line: number, what: string): never => {
    throw new MeridianError('CONFIG_INVALID', `${file}:${line + 1}:1 ${what}: save the file as UTF-8`, {
      details: { file },
    })
  }
  const begins = (...mark: readonly number[]): boolean => mark.every((byte, at) => bytes[at] === byte)
  if (begins(0x50, 0x4b, 0x03, 0x04) || begins(0xd0, 0xcf, 0x11, 0xe0))
    refuse(0, 'this is a workbook or an archive, not text')
  const [first, second] = bytes
  const encoding =
    begins(0xff, 0xfe) || (first !== 0 && second === 0)
      ? 'UTF-16LE'
      : begins(0xfe, 0xff) || (first === 0 && second !== 0)
        ? 'UTF-16BE'
        : 'UTF-8'
  // Files that were joined have a mark at the start of each part.
  const lines = linesOf(new TextDecoder(encoding).decode(bytes)).map((line) => line.replace(/^\uFEFF+/, ''))
  const nul = lines.findIndex((line) => line.includes('\0'))
  if (nul >= 0) refuse(nul, 'this line has a NUL character, so it is not text, or has another encoding')
  try {
    new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    // A comment may have any bytes. What stands in double quotes is none.
    const bare = (line: string): string =>
      line.replaceAll(/"[^"]*"/g, (text) => text.replaceAll('#', '')).replace(COMMENT, '')
    const bad = lines.findIndex((line) => bare(line).includes('\uFFFD'))
    if (bad >= 0) refuse(bad, `this line is not ${encoding}`)
  }
  return lines.join('\n')
}
