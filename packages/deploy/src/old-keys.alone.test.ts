import { readFileSync } from 'node:fs'
import { afterEach, expect, it, vi } from 'vitest'
import { parseProcessConfig } from './process-config.ts'
import { parseTopology } from './topology-file.ts'

const read = (path: string) => readFileSync(new URL(`../../../regions/${path}`, import.meta.url), 'utf8')
const withOldKeys = (text: string) =>
  text
    .replace('moratorium: false', 'standstill: true')
    .replace(/^( +)nodeLease: 6s$/m, '$&\n$1nodeRenew: 2s\n$1nodeWait: 6370ms')

afterEach(() => vi.restoreAllMocks())

it.each([
  ['topology.yaml', parseTopology],
  ['us-east/meridian.yaml', parseProcessConfig],
])('%s means the same with the keys of 0.1.0, and each is warned of once', (file, parse) => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const wanted = { ...parse(read(file), file), moratorium: true }
  expect(warned).not.toHaveBeenCalled()
  expect(parse(withOldKeys(read(file)), file)).toEqual(wanted)
  parse(withOldKeys(read(file)), file)
  expect(warned.mock.calls.map(([text]) => text)).toEqual([
    `${file}: standstill is deprecated; rename it to moratorium`,
    expect.stringContaining(`${file}: timing.nodeRenew is ignored`),
    expect.stringContaining(`${file}: timing.nodeWait is ignored`),
  ])
})

it('refuses an old and a new key that disagree', () => {
  expect(() => parseTopology(`${read('topology.yaml')}standstill: true\n`, 't.yaml')).toThrow(
    /^t.yaml:\d+:13 standstill: is the old name of moratorium/,
  )
})
