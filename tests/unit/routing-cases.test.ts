// Checks that the cases of `tests/int/postgres/routing-cases/` cover every reason, without running them.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { REFUSALS, reasonIn, ROUTES } from '@meridian/postgres/routing'
import type { RefusalText } from '@meridian/postgres/routing'
import { expect, it } from 'vitest'
import { CASES_FOLDER, readCaseFiles } from '../support/routing-cases/case-file.ts'
import { PLACEMENTS } from '../support/routing-cases/placements.ts'

/** The refusals that need more than a placement and SQL, each with the test file that asserts its name. */
const WITHOUT_CASE: Readonly<Record<string, string>> = {
  // This ends its session.
  'handler-catches-refusal': 'packages/postgres/src/stored/uncatchable.int.test.ts',

  // These need another kind of connection.
  'protocol-version': 'packages/postgres-proxy/src/proxy.int.test.ts',
  'replication-connection': 'packages/postgres-proxy/src/proxy.int.test.ts',
  'migration-copy': 'tests/int/postgres/schema-run.test.ts',
  'migration-encoding': 'tests/int/postgres/schema-run.test.ts',
  'migration-statement': 'tests/int/postgres/schema-run.test.ts',

  // These need claims, a feature of PostgreSQL 18, or another configuration of a database.
  'claims-after-reset': 'tests/int/postgres/claims.test.ts',
  'global-period-change': 'packages/postgres/src/global/deletes.int.test.ts',
  'home-cannot-commit-mixed': 'packages/postgres/src/mixed/requests.int.test.ts',
  'owner-awaits-standby': 'packages/postgres-proxy/src/routing/reads.int.test.ts',

  // These need an event while the session runs.
  'global-rows-are-late': 'tests/int/postgres/outdated-copies.test.ts',
  'direct-global-write': 'tests/int/postgres/global-writes.test.ts',
  'key-is-unconfirmed': 'tests/int/postgres/outdated-copies.test.ts',
  'key-was-outdated': 'tests/int/postgres/outdated-copies.test.ts',
  'no-catalog': 'packages/postgres-proxy/src/routing/reads.int.test.ts',
  'range-without-owner': 'packages/postgres-proxy/src/routing/reads.int.test.ts',
  'restricted-row-to-global': 'tests/int/postgres/marked-values.test.ts',
  'row-may-be-moving': 'packages/postgres-proxy/src/routing/reads.int.test.ts',
  'snapshot-before-copy': 'packages/postgres-proxy/src/routing/reads.int.test.ts',
}

const sourceOf = (path: string): string =>
  readFileSync(new URL(`../../packages/postgres/${path}`, import.meta.url), 'utf8')
const distinct = (names: readonly string[]): string[] => [...new Set(names)].toSorted()
const files = readCaseFiles()
const cases = files.flatMap((file) => file.cases)

it('every placement has cases, and no file has an unknown one', () => {
  expect(distinct(files.map(({ placement }) => placement))).toEqual(Object.keys(PLACEMENTS).toSorted())
})

it('every refusal and every route has a case, or is listed with another test', () => {
  const outcomes = cases.flatMap(({ steps }) => steps.map(({ outcome = '' }) => outcome))
  const covered = distinct(outcomes.flatMap((each) => /^(?:refused|us|eu): ([a-z-]+)/.exec(each)?.[1] ?? []))
  expect([...covered, ...Object.keys(WITHOUT_CASE)].toSorted()).toEqual(
    Object.keys({ ...REFUSALS, ...ROUTES }).toSorted(),
  )
})

it.each(Object.entries(WITHOUT_CASE))('%s is named in %s', (name, path) => {
  expect(readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')).toMatch(
    new RegExp(`(?:'|Reason: )${name}['.]`),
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
  const raised = sourceOf('schema.sql').match(/(?<=errcode = case when .* else )'0A000' end,[^]*?detail = .*/g) ?? []
  // A plain RAISE could be caught by the application.
  expect(sourceOf('schema.sql')).not.toContain(`errcode = '0A000'`)
  expect(raised.length).toBeGreaterThan(15)
  expect(raised.filter((line) => !((reasonIn(/detail = '([^']*)'/.exec(line)?.[1]) ?? '') in REFUSALS))).toEqual([])
})
