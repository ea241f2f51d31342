import { execFileSync } from 'node:child_process'
import { tempDir } from '@meridian/testkit'
import { expect, test } from 'vitest'
import { recordedRun } from '../../../test/recorded-run.ts'

test('commands, options and contexts are completed, but no aliases', async () => {
  await using home = await tempDir('completion')
  const env = { HOME: home.path }
  await recordedRun(['context', 'add', 'prod', '--data', '/prod'], { env })
  for (const [line, offered] of [
    ['ra', ['range']],
    ['compl', ['completion']],
    ['--json range tr', ['transfer']],
    ['--context prod range s', ['split']],
    ['range transfer k/a --dr', ['--dry-run']],
    ['keyspace create k --stand', ['--standbys']],
    ['range list --js', ['--json']],
    ['status --context ', ['prod']],
    ['context use ', ['prod']],
    ['completion z', ['zsh']],
    ['status --tls ', []],
  ] as const) {
    const { stdout } = await recordedRun(['complete', '--', ...line.split(' ')], { env })
    const lines = stdout.trimEnd().split('\n')
    // 4 forbids file names, and 0 allows them.
    expect(
      lines.map((each) => each.split('\t')[0]),
      line,
    ).toEqual([...offered, offered.length > 0 ? ':4' : ':0'])
  }
})

test('bash loads the script, also twice, and falls back to file names', async () => {
  const { stdout } = await recordedRun(['completion', 'bash'])
  const input = `exec 2>&1\n${stdout}\n${stdout}\ncomplete -p meridian`
  expect(execFileSync('bash', { input, encoding: 'utf8' })).toBe(
    'complete -o default -F __meridian_complete meridian\n',
  )
  expect(await recordedRun(['completion', 'csh'])).toMatchObject({ exit: 2 })
})
