import { expect, it } from 'vitest'
import { pageAnswer, pageOf } from './paging.ts'

const method = { desc: { name: 'ListThings' }, list: { jsonName: 'things' } }
const page = (names, token) =>
  pageAnswer(method, pageOf(method, 2, token), { things: names.split('').map((name) => ({ name })) })

it.each([
  ['nothing changes', 'bcde', 'de', false],
  ['an earlier item comes', 'abcde', 'de', false],
  ['an earlier item goes', 'cdef', 'de', true],
  ['the last item of the page goes', 'bde', 'de', false],
  ['the next item goes', 'bce', 'e', false],
  ['both go', 'bef', 'be', true],
])('the second page of a list without a cursor misses no item if %s', (_, later, expected, hasMore) => {
  const second = page(later, page('bcde', '').nextPageToken)
  expect(second.things.map(({ name }) => name).join('')).toBe(expected)
  expect(second.nextPageToken !== '').toBe(hasMore)
})
