import { expect, it } from 'vitest'
import { asWarning, generalOf, inGeneral, needing, refused } from './finding.ts'

it('keeps the general form of a finding through changes, and out of JSON', () => {
  const plain = refused('trigger', 'orders', 'audit runs twice.', 'drop trigger audit')
  const found = inGeneral(plain, 'a trigger runs twice.', 'audit')
  expect(JSON.stringify(found)).toBe(JSON.stringify(plain))
  expect(generalOf(asWarning(needing(found, 'review')))).toEqual({ message: 'a trigger runs twice.', detail: 'audit' })
  expect(generalOf(plain)).toEqual({ message: plain.message })
})
