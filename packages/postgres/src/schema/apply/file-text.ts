import { createHash } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { decodeText, messageOf } from '@meridian/topology'
import { Refusal } from '../definitions/problem.ts'

// Reads and checksums migration files for `meridian schema apply`. The checksum detects edits to a file that was already
// applied. A `Refusal` is an error that the caller reports to the user with the file's name.

const FILE_BYTES_MAX = 16 * 1024 * 1024

/**
 * Reads a file without its byte order mark, and with LF as the line end, so that a checkout on Windows gives the same SQL.
 *
 * @param encoding the encoding to assume if the file has no byte order mark
 */
export function readText(path: string, encoding = 'utf-8'): string {
  const refusal = (what: string, line: number): Refusal =>
    new Refusal('encoding', `This line ${what}. Save the file as UTF-8.`, line)
  try {
    // Not `typedText`, whose repairs would change the checksums of applied files.
    return decodeText(bytesOf(path), refusal, encoding).replaceAll(/\r\n?/g, '\n')
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    throw new Refusal('encoding', `The encoding ${encoding} is not known. Save the file as UTF-8.`)
  }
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

/** The SHA-256 of a file's text. Trailing newlines are ignored, because editors add and remove them. */
export function checksumOf(text: string): string {
  let end = text.length
  while (text[end - 1] === '\n') end -= 1
  return createHash('sha256').update(text.slice(0, end)).digest('hex')
}
