import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { tempDir } from '@meridian/testkit'
import { expect, test } from 'vitest'
import { MAIN } from '../../../../server/src/paths.ts'

test('Ctrl-C ends `tax plan` at once, even while it waits for its input', async () => {
  await using folder = await tempDir('plan')
  const pipe = join(folder.path, 'rtts.csv')
  await promisify(execFile)('mkfifo', [pipe])
  const plan = spawn(process.execPath, [MAIN, 'tax', 'plan', '--matrix', pipe], { stdio: 'ignore' })
  // This call returns when the command opens the pipe. The command then waits for a table that never comes.
  await using _writer = await open(pipe, 'w')
  plan.kill('SIGINT')
  expect(await once(plan, 'exit')).toEqual([null, 'SIGINT'])
})
