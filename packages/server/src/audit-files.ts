import { constants, createReadStream } from 'node:fs'
import { mkdir, open, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { AuditFile } from '@meridian/region-server'

const SUFFIX = '.jsonl'
/** Lines at the end of which the newest is expected to be readable. */
const TAIL_LINES = 100

/** One file for each day (UTC) with records, in `folder`. */
export async function openAuditFile(folder: string, wallMs: () => number): Promise<AuditFile> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const names = async (): Promise<string[]> =>
    (await readdir(folder)).filter((name) => name.endsWith(SUFFIX)).toSorted()
  const known = await names()
  let name = known.at(-1)
  let size = 0
  let tail: readonly string[] = []
  for (const each of known.toReversed()) {
    const text = await readFile(join(folder, each), 'utf8')
    // A crash may have left a part of a line, or an empty file. The next line overwrites it.
    const whole = text.slice(0, text.lastIndexOf('\n') + 1)
    if (each === name) size = Buffer.byteLength(whole)
    tail = whole.split('\n').slice(0, -1).slice(-TAIL_LINES)
    if (tail.length > 0) break
  }
  return {
    tail,
    append: async (lines) => {
      const today = `${new Date(wallMs()).toISOString().slice(0, 10)}${SUFFIX}`
      // The order of the names is that of the lines, also after the wall clock was set back.
      if (name === undefined || today > name) [name, size] = [today, 0]
      const bytes = Buffer.from(lines.map((line) => `${line}\n`).join(''))
      await using file = await open(join(folder, name), constants.O_RDWR | constants.O_CREAT, 0o600)
      await file.truncate(size)
      await file.write(bytes, 0, bytes.length, size)
      await file.datasync()
      size += bytes.length
    },
    read: async function* (sinceMs) {
      // The time comes from a caller. A later one has no date of ten characters.
      const since = `${new Date(Math.min(sinceMs, Date.UTC(9999, 11, 31))).toISOString().slice(0, 10)}${SUFFIX}`
      for (const each of await names()) {
        if (each < since) continue
        // The part that is being written is left out.
        const bytes = each === name ? size : Number.POSITIVE_INFINITY
        if (bytes === 0) continue
        let rest = ''
        for await (const chunk of createReadStream(join(folder, each), { encoding: 'utf8', end: bytes - 1 })) {
          const parts = `${rest}${chunk}`.split('\n')
          rest = parts.pop() ?? ''
          yield* parts
        }
        if (rest !== '') yield rest
      }
    },
  }
}
