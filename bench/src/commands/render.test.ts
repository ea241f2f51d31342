import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { readResults, renderedFigures } from './render.ts'

it('the figures in documents are those of the results files; if not, run `meridian bench render`', async () => {
  const rendered = await renderedFigures()
  expect([...rendered.keys()].filter((path) => path.endsWith('.md'))).toHaveLength(3)
  for (const [path, content] of rendered) expect(await readFile(path, 'utf8'), path).toBe(content)
})

it('an incomplete results file is refused with the line of the error', async () => {
  await using folder = await tempDir()
  const path = join(folder.path, 'transfer.jsonl')
  await writeFile(path, '{"bench":"run"}\n{"bench":"tran')
  await expect(readResults(path)).rejects.toThrow(`${path} is damaged at line 2; run the benchmark again`)
})
