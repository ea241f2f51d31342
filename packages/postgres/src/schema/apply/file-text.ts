import { createHash } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { messageOf } from '@meridian/topology'
import { lineAfter, Refusal } from '../definitions/problem.ts'

// Reads and checksums migration files for `meridian schema apply`. The checksum detects edits to a file that was already
// applied. A `Refusal` is an error that the caller reports to the user with the file's name.

const FILE_BYTES_MAX = 16 * 1024 * 1024

/**
 * Reads a file without its byte order mark, and with LF as the line end, so that a checkout on Windows gives the same SQL.
 *
 * @param encoding the encoding to assume if the file has no byte order mark
 */
export function readText(path: string, encoding = 'utf-8'): string {
  const bytes = bytesOf(path)
  const mark = bytes.subarray(0, 3).toString('hex')
  const marked = [
    ['fffe', 'utf-16le'],
    ['feff', 'utf-16be'],
    ['efbbbf', 'utf-8'],
  ].find(([start = '']) => mark.startsWith(start))
  const label = marked?.[1] ?? encoding
  const text = decoder(label, false).decode(bytes).replaceAll(/\r\n?/g, '\n')
  const refuse = (character: string, what: string): Refusal =>
    new Refusal('encoding', `${what}. Save the file as UTF-8.`, lineAfter(text.slice(0, text.indexOf(character))))
  if (text.includes('\0')) throw refuse('\0', 'There is a NUL character, as in UTF-16 without a byte order mark')
  try {
    decoder(label, true).decode(bytes)
  } catch {
    throw refuse('\uFFFD', `This line is not valid ${label.toUpperCase()}`)
  }
  return text
}

function bytesOf(path: string): Buffer {
  try {
    const found = statSync(path)
    if (!found.isFile()) throw new Error('it is no file')
    if (found.size > FILE_BYTES_MAX) throw new Error(`it has more than ${FILE_BYTES_MAX / 1024 / 1024} MiB`)
    return readFileSync(path)
  } catch (error) {
    throw new Refusal('unreadable', `The file cannot be read: ${messageOf(error)}.`)
  }
}

function decoder(label: string, fatal: boolean): InstanceType<typeof TextDecoder> {
  try {
    return new TextDecoder(label, { fatal })
  } catch {
    throw new Refusal('encoding', `The encoding ${label} is not known. Save the file as UTF-8.`)
  }
}

/** The SHA-256 of a file's text. Trailing newlines are ignored, because editors add and remove them. */
export function checksumOf(text: string): string {
  let end = text.length
  while (text[end - 1] === '\n') end -= 1
  return createHash('sha256').update(text.slice(0, end)).digest('hex')
}
