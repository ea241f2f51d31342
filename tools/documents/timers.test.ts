import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'

const ROOT = new URL('../..', import.meta.url).pathname
const PAGE = readFileSync(join(ROOT, 'docs/internals/timers.md'), 'utf8')

/** The files with the settings of both tiers and of a region. */
const SETTINGS = [
  'region/region-timing.ts',
  'global/takeover/takeover-core.ts',
  'global/transfer/transfer-state.ts',
  'deploy/timing.ts',
]

const source = (file: string): string => readFileSync(join(ROOT, 'packages', file.replace('/', '/src/')), 'utf8')

/** The first two columns of each row: names of timers, and the file that defines them. */
const rows = [...PAGE.matchAll(/^\| (`[^|]+`) +\| `([a-z-]+\/[^`]+\.ts)` +\|/gm)].map(([, names = '', file = '']) => ({
  file,
  names: [...names.matchAll(/`(\w+)`/g)].map(([, name = '']) => name),
}))

it('every timer in docs/internals/timers.md is in the file that the page names', () => {
  expect(rows.length).toBeGreaterThan(30)
  const missing = rows.flatMap(({ file, names }) =>
    names.filter((name) => !new RegExp(`\\b${name}\\b`).test(source(file))).map((name) => `${file}: ${name}`),
  )
  expect(missing).toEqual([])
})

it.each(SETTINGS)(
  'every duration in the settings of %s is listed in docs/internals/timers.md, except short pauses',
  (file) => {
    const timings = [...source(file).matchAll(/^export interface \w*Timing (?:extends \w+ )?\{\n([^}]+)\}/gm)].map(
      ([, body = '']) => body,
    )
    const durations = timings.flatMap((body) =>
      [...body.matchAll(/readonly (\w+Ms\w*): number/g)].map(([, name = '']) => name),
    )
    expect(durations.length).toBeGreaterThan(2)
    const told = new Set(rows.filter((row) => row.file === file).flatMap(({ names }) => names))
    const pauses = /EveryMs$|RenewMs$|^renewalPeriodMs$/
    const isPause = (name: string): boolean => pauses.test(name) && name !== 'slowStartEveryMs'
    expect(durations.filter((name) => !told.has(name) && !isPause(name))).toEqual([])
  },
)
