import type { Finding } from '@meridian/postgres'
import { reviewsIn } from '@meridian/postgres/adopt'
import { expect, it } from 'vitest'
import { planLines } from './plan-lines.ts'
import type { Proposal } from './plan-lines.ts'

const layoutOf = (width: number) => ({ width, paint: (_: string, text: string) => text })
const many = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n))
const warning = (code: string, subject: string): Finding => ({
  severity: 'warning',
  code,
  subject,
  message: 'is odd.',
  fix: [],
  fixNeeds: [],
})

function proposal(tables: number): Proposal {
  const steps = [
    ...many(tables, (n) => ({
      title: `fix t${n} [sequence]`,
      sql: [`alter sequence s${n} increment 16`],
      code: 'sequence',
    })),
    ...many(tables, (n) => ({ title: `add team to t${n}, and fill it through up`, sql: [], code: 'via' })),
    { title: `install the fence on ${tables} tables`, sql: [] },
  ]
  const file = [
    'global:',
    ...many(tables, (n) => `  - g${n} # REVIEW: doubt ${n}`),
    'local:',
    '  - tasks',
    '    # REVIEW: team names a tenant',
  ]
  return {
    keyspace: 'shop',
    source: 'us',
    file: 'shop.yaml',
    reviews: reviewsIn(file.join('\n')),
    databases: [
      { database: 'us', steps, restart: ['wal_level'] },
      ...many(3, (n) => ({
        database: `eu${n}`,
        steps: [{ title: 'create the database shop', sql: [] }, ...steps.slice(tables)],
        restart: [],
      })),
    ],
    obstacles: [],
    warnings: tables + 1,
    findings: [
      ...many(tables, (n) => warning(['child', 'no-key', 'shared', 'setting'][n % 4], `t${n}`)),
      warning('unlisted', 'forgotten'),
    ],
    limits: many(5, (n) => `limit ${n}`),
  }
}

it.each([80, Infinity])(
  'fits the plan of 300 tables to a screen of width %d, with the dangerous things first',
  (width) => {
    const lines = planLines(layoutOf(width), proposal(300), false)
    expect(lines.length).toBeLessThanOrEqual(36)
    expect(lines.filter(({ length }) => length > Math.min(width, 120))).toEqual([])
    expect(lines.slice(0, 2)).toEqual([
      '301 marks REVIEW in shop.yaml: a wrong kind loses rows, or spreads them',
      '  tasks (local): team names a tenant',
    ])
    expect(lines.join(' ').replaceAll(/ +/g, ' ')).toMatch(
      /and 294 more.*limit 4.*301 warnings: [a-z ]+ 1 unlisted, such as forgotten.*restarted it for wal_level; fix 300 sequence; add and fill the tenant column of 300 child tables.*eu0, eu1, eu2 create the database.*--all/,
    )
  },
)

it('lists the claimed indexes with the writes that pay for them, and names the unclaimed ones', () => {
  const claims = {
    claimed: many(30, (n) => ({ index: `t${n}_key`, writes: `INSERT on t${n}`, isUuidKey: false })),
    unclaimed: many(30, (n) => ({ index: `t${n}_pkey`, reason: n < 29 ? 'it is a UUID' : 'it is exempt' })),
  }
  const linesOf = (isWhole: boolean, more = {}) => planLines(layoutOf(80), { ...proposal(300), ...more }, isWhole)
  const whole = linesOf(true, { claims }).join('\n')
  for (const n of [0, 28])
    expect(whole).toMatch(new RegExp(`t${n}_key: INSERT on t${n}\n[^]*t${n}_pkey.*: it is a UUID`))
  expect(linesOf(false, { claims }).filter((line) => !linesOf(false).includes(line))).toEqual([
    'claimed indexes: away from the home, these writes take two round trips to it',
    ...many(3, (n) => `  t${n}_key: INSERT on t${n}`),
    expect.stringMatching(/^ {2}and 27 more: t3_key, t4_key/),
    '  if values are random, list their index in the tables file under claims.exempt',
    'not claimed: two regions can accept the same value, which status then names',
    '  t0_pkey and 28 more: it is a UUID',
    '  t29_pkey: it is exempt',
  ])
})

it('leaves nothing out on request', () => {
  const text = planLines(layoutOf(80), proposal(300), true).join('\n')
  for (const part of [
    'g299 (global): doubt 299',
    'alter sequence s299 increment 16;',
    'add team to t299',
    'forgotten: is odd.',
  ])
    expect(text).toContain(part)
})
