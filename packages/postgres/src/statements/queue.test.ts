import { expect, it } from 'vitest'
import './analysis.ts'
import { withOwnedRows } from './queue.ts'

const LOCK = 'where due or late for update skip locked'
const owned = (name: string): string => `, lateral (select where meridian.owns(${name}."tenant")) "meridian owned"`

it.each([
  [`select * from jobs| ${LOCK}`, 'jobs'],
  [`select * from public."Jobs"|\n${LOCK}`, '"Jobs"'],
  [`select 'Ã¤ from jobs where' from only jobs as j| ${LOCK}`, 'j'],
  [`delete from jobs where id in (select id from jobs "a b"| ${LOCK})`, '"a b"'],
])('limits %j to owned rows', (marked, name) => {
  expect(withOwnedRows(marked.replace('|', ''), 'tenant')).toBe(marked.replace('|', owned(name)))
})

it.each([
  `select from jobs /* where */ ${LOCK}`,
  `select from jobs j (a, b) ${LOCK}`,
  `select from jobs Ã¤ ${LOCK}`,
  `select from jobs, users ${LOCK}`,
  `select from jobs ${LOCK}; select from mails ${LOCK}`,
  'select from jobs where due for update',
  'select from jobs where due offset 5 for update skip locked',
])('leaves %j alone', (sql) => {
  expect(withOwnedRows(sql, 'tenant')).toBeUndefined()
})
