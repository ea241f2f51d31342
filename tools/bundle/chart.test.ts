import { spawnSync } from 'node:child_process'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { writeChart } from './chart.ts'
import { output } from './output.ts'

it.skipIf(spawnSync('helm', ['version']).status !== 0)('Helm reads the packed chart', async () => {
  await using scratch = await mkdtempDisposable(join(tmpdir(), 'chart-'))
  const file = await writeChart(join(import.meta.dirname, '../..'), scratch.path, '1.2.3', [])
  expect(await output('helm', ['show', 'values', join(scratch.path, file)])).toContain('caSecret')
})
