import type { Finding } from '@meridian/postgres'
import { expect, it } from 'vitest'
import type { Layout } from '../../print/table.ts'
import { reportLines } from './finding-lines.ts'

const LAYOUT: Layout = { width: 50, paint: (_, text) => text }

const finding = (severity: Finding['severity'], code: string, subject: string, ...fix: string[]): Finding => ({
  severity,
  code,
  subject,
  message: 'is wrong.',
  fix,
  fixNeeds: [],
})

it('says each kind once, and what all databases share', () => {
  const shared = [
    finding('warning', 'no-key', 'a'),
    finding('refused', 'rights', 'a', 'grant'),
    finding('warning', 'no-key', 'b\x1b'),
    finding('refused', 'rights', 'b', 'grant'),
    { ...finding('warning', 'no-key', 'c'), message: 'is otherwise wrong.' },
  ]
  const reports = [
    { database: 'us', findings: shared },
    { database: 'eu', findings: [...shared, finding('refused', 'no-key', 'd', 'mend d')] },
  ]
  expect(reportLines(LAYOUT, reports)).toEqual([
    'each of the 2 databases',
    '  refused  each of these 2: is wrong. [rights]',
    '           a, b',
    '             grant;',
    '  warning  each of these 2: is wrong. [no-key]',
    expect.stringMatching(/^ {11}a, b[ -~]+$/),
    '  warning  c: is otherwise wrong. [no-key]',
    '',
    'us',
    '  nothing else found',
    '',
    'eu',
    '  refused  d: is wrong. [no-key]',
    '             mend d;',
    '',
  ])
})

it('names all subjects of a large kind, and keeps databases apart whose fixes differ only out of sight', () => {
  const reportOf = (database: string) => ({
    database,
    findings: Array.from({ length: 12 }, (_, at) =>
      finding('refused', 'sequence', `s${at}`, at === 0 ? 'mend s0' : `mend s${at} in ${database}`),
    ),
  })
  const lines = [
    '  refused  each of these 12: is wrong. [sequence]',
    '           s0, s1, s2, s3, s4, s5, s6, s7, s8, s9,',
    '           s10, s11',
    '             mend s0;',
    '             and 11 more statements: see meridian postgres check --sql',
    '',
  ]
  expect(reportLines(LAYOUT, [reportOf('us'), reportOf('eu')])).toEqual(['us', ...lines, 'eu', ...lines])
})
