import { existsSync } from 'node:fs'
import { glob, mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { expect, test } from 'vitest'
import { leaveLab } from './leave-lab.ts'

const LOGS = ['state/eu/logs/agent.log', 'state/eu/logs/agent.log.1', 'wan/toxiproxy.log']

async function labIn(folder: string): Promise<string> {
  const lab = join(folder, 'lab')
  for (const file of [...LOGS, 'state/eu/postgres/postgresql.conf']) {
    await mkdir(dirname(join(lab, file)), { recursive: true })
    await writeFile(join(lab, file), file)
  }
  return lab
}

test.each([
  ['passed', [], false],
  ['failed', LOGS, true],
  ['stopped', LOGS, false],
  ['void', LOGS, false],
  [undefined, LOGS, false],
] as const)('after the verdict %s, the report has the logs %j', async (verdict, logs, keepsData) => {
  await using folder = await tempDir()
  const [lab, report] = [await labIn(folder.path), join(folder.path, 'report')]
  await leaveLab({ note: () => {} }, lab, report, verdict)
  const kept = await Array.fromAsync(glob('**/*.*', { cwd: join(report, 'logs') }))
  expect([kept.toSorted(), existsSync(lab)]).toEqual([logs, keepsData])
})

test('logs that cannot be copied stay where they are', async () => {
  await using folder = await tempDir()
  const [lab, report] = [await labIn(folder.path), join(folder.path, 'a file')]
  await writeFile(report, '')
  const notes: string[] = []
  await leaveLab({ note: (text) => void notes.push(text) }, lab, report, 'stopped')
  expect([notes, existsSync(join(lab, LOGS[0]))]).toEqual([[expect.stringContaining(`stay in ${lab}`)], true])
})
