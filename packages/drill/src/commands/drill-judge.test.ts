import { EventEmitter } from 'node:events'
import { mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { formatEvent } from '@meridian/history'
import { afterAll, expect, test } from 'vitest'
import { createProgram, runProgram } from '@meridian/cli'
import { judgeDrill } from '../result/judge-drill.ts'
import { LOSS, sampleHistory } from '../../test/sample-history.ts'
import { addJudgeCommands } from './drill-judge.ts'

const root = await mkdtemp(join(tmpdir(), 'meridian-judge-'))
afterAll(() => rm(root, { recursive: true }))

const history = sampleHistory(LOSS)
const TEXT = history.map(formatEvent).join('')

async function drill(...args: string[]): Promise<{ code: number; output: string }> {
  let output = ''
  const sink = { write: (chunk: unknown) => (output += String(chunk)) }
  const program = createProgram({
    version: '1',
    env: {},
    signals: new EventEmitter(),
    write: { stdout: sink, stderr: sink },
  })
  addJudgeCommands(program.command('drill'))
  return { code: await runProgram(program, ['drill', ...args]), output }
}

async function folderWith(text: string, name = 'history.jsonl'): Promise<string> {
  const folder = await mkdtemp(join(root, 'run-'))
  await writeFile(join(folder, name), text)
  return folder
}

test('judge gives the result of the run again, and writes its reports', async () => {
  const out = join(root, 'new', 'reports')
  const { code, output } = await drill('judge', await folderWith(TEXT), '--out', out, '--json', '--quiet')
  expect([code, JSON.parse(output)]).toEqual([0, judgeDrill(history)])
  expect(await readdir(out)).toEqual(['junit.xml', 'report.html', 'report.json'])
  expect(await readFile(join(out, 'report.json'), 'utf8')).toBe(output)
})

test('a history that ends in the middle of a line is stopped', async () => {
  const folder = await folderWith(TEXT.slice(0, TEXT.indexOf('\n', 50_000) - 9))
  expect(await drill('judge', join(folder, 'history.jsonl'))).toEqual({
    code: 6,
    output: expect.stringContaining('STOPPED'),
  })
})

test('compare takes a history and a report, and exits with 6 if the second is worse', async () => {
  const slow = judgeDrill(
    sampleHistory({ ...LOSS, fate: ({ range, at }) => (range === 'eu' && at > 5 && at < 19 ? 19.02 : undefined) }),
  )
  const [a, b] = [await folderWith(TEXT), await folderWith(JSON.stringify(slow), 'report.json')]
  expect(await drill('compare', a, b)).toEqual({ code: 6, output: expect.stringMatching(/\(RTO\) +10 s +14 s +worse/) })
  expect(await drill('compare', join(b, 'report.json'), a)).toEqual({
    code: 0,
    output: expect.stringContaining('better in 1'),
  })
})

const REPORT = '{"format":"meridian-drill-report","version":'

test.each([
  ['judge', '', 'no event drill.begin'],
  ['judge', 'name: lose-region\n', 'line 1: not JSON'],
  ['judge', TEXT.replace(/^.*"seq":9,.*\n/m, ''), 'seq 10 instead of 9'],
  ['judge', TEXT.replace('"whole":true', '"whole":"yes"'), '(drill.fault) is damaged: whole'],
  ['judge', TEXT.replace(/"t":\d+/, '"t":null'), 't is no time'],
  ['judge', `${REPORT}1}`, 'this is a report'],
  ['compare', `${REPORT}1}`, 'the report is damaged: verdict'],
  ['compare', `${REPORT}2}`, 'a newer meridian'],
  ['compare', REPORT, 'not JSON'],
])('%s refuses bad input %#', async (command, text, message) => {
  const folder = await folderWith(text)
  const paths = command === 'judge' ? [folder] : [folder, folder]
  expect(await drill(command, ...paths)).toEqual({ code: 2, output: expect.stringContaining(message) })
})

test('missing and huge files, and a folder that cannot be made, get clear errors', async () => {
  const folder = await folderWith(TEXT)
  const file = join(folder, 'history.jsonl')
  expect((await drill('judge', root)).output).toContain('has no history.jsonl')
  expect((await drill('judge', folder, '--out', join(file, 'x'))).output).toContain('cannot write the reports')
  await truncate(file, 501 * 2 ** 20)
  expect((await drill('judge', folder)).output).toContain('larger than 500 MiB')
})
