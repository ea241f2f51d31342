import { EVERY_KEY, keyOfText } from '@meridian/topology'
import { expect, it } from 'vitest'
import { EndlessKeys } from './endless-keys.ts'

const LOW = { ...EVERY_KEY, end: keyOfText('m') }
const HIGH = { ...EVERY_KEY, start: keyOfText('m') }

it('takes back no key by a reading, because its request to give that key up may still arrive', () => {
  const keys = new EndlessKeys()
  keys.grant([EVERY_KEY])
  expect([keys.narrow([LOW], [EVERY_KEY]), keys.narrow([EVERY_KEY], [EVERY_KEY])]).toEqual([true, true])
  expect([LOW, HIGH, EVERY_KEY].map((each) => keys.has(each))).toEqual([true, false, false])
})

it('writes nothing after a restart, unless the record has other keys than the fence', () => {
  const keys = new EndlessKeys()
  keys.grant([LOW])
  expect([[LOW], [], [EVERY_KEY]].map((recorded) => keys.narrow([LOW], recorded))).toEqual([false, true, true])
})
