import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { readFileUpTo, readFileUpToSync } from './read-file.ts'

it('reads a file up to the limit, and refuses one byte more', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'read-file-'))
  onTestFinished(() => rm(folder, { recursive: true }))
  const path = join(folder, 'file')
  const content = Buffer.from(Array.from({ length: 100_000 }, (_, at) => at % 251))
  await writeFile(path, content)
  expect((await readFileUpTo(path, 100_000)).equals(content)).toBe(true)
  await expect(readFileUpTo(path, 99_999)).rejects.toThrow(`${path}: it is larger than the limit of 99999 bytes`)
  expect(readFileUpToSync(path, 100_000).equals(content)).toBe(true)
  expect(() => readFileUpToSync(path, 99_999)).toThrow('larger than the limit of 99999 bytes')
  await expect(readFileUpTo(join(folder, 'missing'))).rejects.toMatchObject({ code: 'ENOENT' })
})

it('refuses a file without a size and without an end', async () => {
  await expect(readFileUpTo('/dev/zero')).rejects.toThrow('larger than the limit of 1 MiB')
  expect(() => readFileUpToSync('/dev/zero')).toThrow('larger than the limit of 1 MiB')
})
