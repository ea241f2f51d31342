// Checks that the cases of `tests/int/postgres/routing-cases/` cover every reason, without running them.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { REFUSALS, reasonIn, ROUTES } from '@meridian/postgres/routing'
import type { RefusalText } from '@meridian/postgres/routing'
import { expect, it } from 'vitest'
import { CASES_FOLDER, readCaseFiles } from '../support/routing-cases/case-file.ts'
import { PLACEMENTS } from '../support/routing-cases/placements.ts'

/** The refusals and routes that a case cannot have, by what they need besides a placement and an application's SQL. */
const WITHOUT_CASE: Readonly<Record<string, readonly string[]>> = {
  'another client than a driver': ['protocol-version', 'replication-connection'],
  'the login of a migration tool': ['migration-copy', 'migration-encoding', 'migration-statement'],
  'a superuser': ['replication-origin', 'schema-change-in-one-database'],
  'another schema or server configuration': [
    'cascade-leaves-region',
    'claims-after-reset',
    'global-period-change',
    'home-cannot-commit-mixed',
    'owner-awaits-standby',
    'tenant-write-at-home',
    'type-oid',
  ],
  'an event while the statement runs': [
    'needs-latest-rows',
    'no-catalog',
    'range-without-owner',
    'row-may-be-moving',
    'snapshot-before-copy',
  ],
}

const sourceOf = (path: string): string =>
  readFileSync(new URL(`../../packages/postgres/${path}`, import.meta.url), 'utf8')
const distinct = (names: readonly string[]): string[] => [...new Set(names)].toSorted()
const files = readCaseFiles()
const cases = files.flatMap((file) => file.cases)

it('every placement has cases, and no file has an unknown one', () => {
  expect(distinct(files.map(({ placement }) => placement))).toEqual(Object.keys(PLACEMENTS).toSorted())
})

it('every refusal and every route has a case, or is listed with what it needs', () => {
  const outcomes = cases.flatMap(({ steps }) => steps.map(({ outcome = '' }) => outcome))
  const covered = distinct(outcomes.flatMap((each) => /^(?:refused|us|eu): ([a-z-]+)/.exec(each)?.[1] ?? []))
  expect([...covered, ...Object.values(WITHOUT_CASE).flat()].toSorted()).toEqual(
    Object.keys({ ...REFUSALS, ...ROUTES }).toSorted(),
  )
})

it('every need has a case', () => {
  const needs = /export type Need =(.*?)\n\n/s.exec(sourceOf('src/forecast/need.ts'))?.[1]?.match(/[a-z-]+/g)
  const covered = cases.flatMap((each) => each.needs.map((need) => need.split(' ')[0]))
  expect(distinct(covered)).toEqual(needs?.toSorted())
})

it('every disagreement of a forecast has a cause that the README explains', () => {
  const explained = readFileSync(join(CASES_FOLDER, 'README.md'), 'utf8').match(/(?<=^\| `)[a-z-]+(?=` )/gm)
  const causes = cases.flatMap(({ disagreements }) => Object.values(disagreements).map(({ cause }) => cause))
  expect(distinct(causes)).toEqual(explained?.toSorted())
})

it('every refusal has a remedy without placeholders', () => {
  const remedies = Object.entries<RefusalText>(REFUSALS).map(([name, { hint, remedy = hint }]) => ({ name, remedy }))
  expect(remedies.filter(({ remedy }) => remedy === undefined || /\{\w+\}/.test(remedy))).toEqual([])
})

it('every 0A000 of a stored function names its reason', () => {
  const raised = sourceOf('schema.sql').match(/errcode = '0A000'.*/g) ?? []
  expect(raised.length).toBeGreaterThan(15)
  expect(raised.filter((line) => !((reasonIn(/detail = '([^']*)'/.exec(line)?.[1]) ?? '') in REFUSALS))).toEqual([])
})
