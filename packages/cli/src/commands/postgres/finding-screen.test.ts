import type { Finding } from '@meridian/postgres'
import { expect, it } from 'vitest'
import type { Layout } from '../../print/table.ts'
import { reportLines } from './finding-lines.ts'
import { screenLines } from './finding-screen.ts'

const LAYOUT: Layout = { width: 80, paint: (_, text) => text }
const WHERE = 'See every finding with meridian postgres check --all, and the fixes with --sql.'

const warning = (code: string, subject: string, message = 'is wrong.'): Finding => ({
  severity: 'warning',
  code,
  subject,
  message,
  fix: [],
  fixNeeds: [],
})
const TABLES = Array.from({ length: 300 }, (_, at) => `table_${at}`)

it('prints a report whole if it fits', () => {
  const reports = [{ database: 'us', findings: [{ ...warning('setting', 'a'), fix: ['mend a'] }] }]
  expect(screenLines(LAYOUT, reports)).toEqual(reportLines(LAYOUT, reports))
})

it('gives the worst of 300 tables first, and counts what it leaves out', () => {
  const common = TABLES.flatMap((table) => [
    warning('sequence-small', table),
    warning('foreign-key', table),
    warning('tenant-nullable', table, `has its own words: ${table}.`),
  ])
  const findings = [...common, warning('foreign-key', 'odd', 'dangles.'), warning('unheard-of', 'x\x1b')]
  const refusal: Finding = { ...warning('rights', 'role agent'), severity: 'refused', fix: ['grant'] }
  const reports = [
    { database: 'us', findings },
    { database: 'eu', findings: [...findings, refusal] },
  ]
  expect(screenLines(LAYOUT, reports, 12)).toEqual([
    '  refused  role agent: is wrong. [rights]',
    '           only in eu',
    '             grant;',
    expect.stringMatching(/^ {2}warning {2}x[ -~]+: is wrong. \[unheard-of]$/),
    '  warning  each of these 300: is wrong. [foreign-key]',
    '           table_0, table_1, table_2, table_3, table_4, table_5 and 294 more',
    '  warning  odd: dangles. [foreign-key]',
    '  warning  table_0: has its own words: table_0. [tenant-nullable]',
    '  warning  table_1: has its own words: table_1. [tenant-nullable]',
    '',
    'Not shown: 298 tenant-nullable, 300 sequence-small.',
    WHERE,
  ])
})

it('counts the rows of a line that wraps, and says so if refusals are left out', () => {
  const findings = TABLES.map((table): Finding => ({
    ...warning('duplicate', table, `${table} ${'long '.repeat(20)}`),
    severity: 'refused',
  }))
  const lines = screenLines(LAYOUT, [{ database: 'us', findings }])
  expect(lines).toHaveLength(16)
  expect(lines.slice(-2)).toEqual(['Not shown: 287 refused duplicate.', WHERE])
})
