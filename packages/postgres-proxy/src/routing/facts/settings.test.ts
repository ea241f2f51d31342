import { describe, expect, it } from 'vitest'
import { maxAgeOf, ReadSettings } from './settings.ts'

describe('the settings', () => {
  it.each([
    ['', 0],
    ['1h', 3_600_000],
    [' 1.5 s', 1_500],
    ['0', 0],
    ['5min', 300_000],
  ])('read the age %j', (text, ms) => expect(maxAgeOf(text)).toBe(ms))

  it.each(['soon', '-1s', '1 hour', '1e9'])('refuse the age %j', (text) => expect(maxAgeOf(text)).toBeUndefined())

  it.each([
    ['', 'table notes', true],
    ['0', 'table notes', true],
    ['100ms', 'table notes', true],
    ['2s', 'table notes', false],
    ['2s', 'begin; table notes', false],
    ['2s', 'reset meridian.max_age; table notes', true],
    ['2s', 'reset all; table notes', true],
  ])('with the age %j, "%s" is exact: %s', (age, sql, isExact) => {
    const settings = new ReadSettings()
    settings.note([age, '', 'read committed'])
    expect(settings.during({ sql, shape: { isAtomic: !sql.includes(';') } })).toMatchObject({ isExact })
  })

  it.each([
    ['BEGIN', true, false],
    ['BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY', true, true],
    ['set transaction read only, isolation level serializable;', true, true],
    ['begin isolation level read committed', true, false],
    [`begin isolation level serializable; set local meridian.rows = 'owned'`, false, false],
    ['SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE', false, false],
    [`SET "meridian"."max_age" TO '1h'`, false, false],
    [`select set_config('meridian.rows', 'owned', true)`, false, false],
    ['DISCARD ALL', false, false],
  ])('after %s are known: %s, and serializable: %s', (sql, isKnown, isSerializable) => {
    const settings = new ReadSettings()
    settings.note(['', '', 'read committed'])
    settings.sent({ sql, shape: { isAtomic: sql.startsWith('select') } })
    expect(settings).toMatchObject({ isKnown, isSerializable })
    settings.endTransaction()
    expect(settings).toMatchObject({ isKnown, isSerializable: false })
  })
})
