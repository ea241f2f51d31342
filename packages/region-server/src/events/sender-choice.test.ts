import { expect, test } from 'vitest'
import { isSender } from './sender-choice.ts'

test.each([
  ['the first name begins', 'a, b', 'a'],
  ['a sender stays', 'a, b sends', 'b'],
  ['of two senders, one stops', 'a sends, b sends', 'a'],
  ['an unfit sender stops before its successor begins', 'a sends unfit, b', ''],
  ['a fit region goes first', 'a unfit, b', 'b'],
  ['if none is fit, the sender stays', 'a unfit, b sends unfit', 'b'],
  ['a confined region keeps nobody from sending', 'a sends confined, b unfit', 'b'],
  ['a confined region sends if it is alone', 'a confined', 'a'],
])('%s', (_, regions, senders) => {
  const all = regions.split(', ').map((words) => ({
    region: words.slice(0, 1),
    isConfined: words.includes('confined'),
    fit: !words.includes('unfit'),
    sends: words.includes('sends'),
  }))
  const chosen = all.filter((own, at) => isSender(own, all.toSpliced(at, 1)))
  expect(chosen.map(({ region }) => region).join()).toBe(senders)
})
