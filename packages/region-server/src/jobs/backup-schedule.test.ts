import { operationId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { checkedSchedule, dueWallMs } from './backup-schedule.ts'

const DAILY = { every: '24h', at: '03:00', keep: 14, maxAge: '' }
const at = (time: string) => Date.parse(`2026-12-${time}:00Z`)

it.each([
  [{ every: '' }, 'every'],
  [{ every: '9m' }, 'every'],
  [{ every: '721h' }, 'every'],
  [{ every: '630s' }, 'every'],
  [{ at: '24:00' }, 'at'],
  [{ at: '3pm' }, 'at'],
  [{ keep: 0 }, 'keep'],
  [{ keep: 1001 }, 'keep'],
  [{ maxAge: '24h' }, 'maxAge'],
  [{ maxAge: 'soon' }, 'maxAge'],
])('%o is refused with its field', (change, field) => {
  expect(() => checkedSchedule({ ...DAILY, ...change }, 0)).toThrow(new RegExp(`^${field}: write`))
})

it.each([
  ['a new schedule begins at once', '24h', undefined, undefined, '01T12:00'],
  ['then it keeps to its time of day', '24h', '01T12:00', ['done', '01T12:05'], '02T03:00'],
  ['a backup at that time counts for its period', '24h', '02T03:00', ['done', '02T03:05'], '03T03:00'],
  ['shorter periods go through that time', '6h', '02T00:10', ['done', '02T00:15'], '02T03:00'],
  ['a failure is tried again after a quarter', '24h', '02T03:00', ['failed', '02T03:05'], '02T09:05'],
  ['but not later than the next period', '24h', '02T23:00', ['failed', '02T23:05'], '03T03:00'],
  ['an abort waits for the next period', '24h', '02T03:00', ['aborted', '02T03:05'], '03T03:00'],
  ['as does a job whose record is gone', '24h', '02T03:00', undefined, '03T03:00'],
])('%s', (_, every, began, last, due) => {
  const schedule = checkedSchedule({ ...DAILY, every }, at('01T12:00'))
  const scheduled = began && { operation: operationId('last'), wallMs: at(began) }
  expect(dueWallMs(schedule, scheduled, last && { phase: last[0], updatedWallMs: at(last[1]) })).toBe(at(due))
})
