import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { freeBasePort, tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import type { DrillResult } from '../../../packages/drill/src/result/drill-result.ts'
import { meridianProcess } from '../../support/meridian-process.ts'

it('every claim about every kind of write holds when a region is lost and returns', { timeout: 900_000 }, async () => {
  await using folder = await tempDir('every-write-')
  const run = (...args: string[]) => meridianProcess(join(folder.path, 'no-lab'), 'drill', ...args, '--json')
  const port = String(await freeBasePort())
  const { out, err } = await run('run', 'every-write', '--lab', '--base-port', port, '--out', folder.path)
  const result: DrillResult & { folder: string } = JSON.parse(out)
  expect(result.claims, `${out}\n${err}`).toBeDefined()

  // A busy machine changes the times, and can abort the return. The claims must hold all the same.
  expect(
    result.claims.filter(({ verdict }) => verdict !== 'valid'),
    err,
  ).toEqual([])
  expect(result.claims.map(({ claim }) => claim)).toEqual(
    expect.arrayContaining(['unique', 'mixed', 'verify', 'heals']),
  )
  expect(result.faults).toMatchObject([{ fault: 'kill', bit: true }])
  expect(result.writeKinds).toHaveLength(9 * 3)
  for (const { acknowledged, present, listed } of result.writeKinds) expect(acknowledged).toBe(present + listed)

  expect(await readFile(join(result.folder, 'report.html'), 'utf8')).toContain('Every kind of write')
  const again: DrillResult = JSON.parse((await run('judge', result.folder)).out)
  expect([again.claims, again.writeKinds]).toEqual([result.claims, result.writeKinds])
})
