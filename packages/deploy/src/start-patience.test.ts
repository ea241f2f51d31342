import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { StartPatience } from './start-patience.ts'

interface StartScenario {
  readonly line?: (second: number) => string | false
  readonly facts?: (second: number) => string[]
  /** Of each second. */
  readonly queuedMs?: number
}

it.each<[string, StartScenario, number]>([
  ['nothing happens', {}, 61],
  [
    'an error repeats',
    { line: (at) => `{"time":${at},"reason":"${'x'.repeat(at)}","msg":"no leader, try ${at}"}` },
    62,
  ],
  ['it logs a new step', { line: (at) => at <= 50 && `12:00:${at} ${at < 50 ? 'loading' : 'elected'}` }, 111],
  ['a recovery goes on', { line: (at) => `redo in progress, current LSN: 0/${Math.min(at, 200)}` }, 261],
  ['parts come up, and one flaps', { facts: (at) => [at < 40 ? 'a' : 'b', ...(at > 90 && at % 2 ? ['c'] : [])] }, 152],
  ['it gets a quarter of a processor', { queuedMs: 750 }, 241],
])('gives up 60 s after the last progress, if %s', async (_, { line, facts, queuedMs = 0 }, expected) => {
  await using folder = await tempDir('meridian-patience-')
  const logFile = join(folder.path, 'log')
  let second = 0
  const patience = new StartPatience(60_000, { nowMs: () => 1000 * second }, () => queuedMs * second)
  do {
    const text = line?.(second + 1)
    if (text) appendFileSync(logFile, `${second === 0 ? '\n' : ''}${text}\n`)
    second += 1
  } while (!patience.isOver([{ pid: 1, logFile }], facts?.(second)) && second < 1000)
  expect(second).toBe(expected)
})
