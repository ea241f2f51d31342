import { expect, test } from 'vitest'
import { Freezes } from './freezes.ts'

// A look each second, answered after 100 ms. A transfer that has no phase is not listed.
test.each<[string, string[], number | null | undefined]>([
  ['a freeze that was seen', ['', 'follow', 'freeze', 'commit', 'clean', 'done'], 3100],
  ['a freeze between two looks', ['', '', 'done', 'done'], 1100],
  ['the longer of two freezes', ['', 'freeze', 'follow', 'freeze', 'freeze', 'clean'], 3100],
  ['an abort, which thaws later', ['follow', 'freeze', 'aborting', 'aborted'], 3100],
  ['an abort before the freeze', ['', 'follow', 'aborting', 'aborted'], undefined],
  ['a transfer before the drill', ['done', 'done'], undefined],
  ['a freeze without an end', ['', 'freeze', 'follow', 'freeze'], null],
])('%s', (_, phases, expected) => {
  const freezes = new Freezes()
  for (const [at, phase] of phases.entries()) {
    const ended = phase === 'done' || phase === 'aborted'
    const transfer = { operation: 'a', kind: 'transfer', phase, ended, keyspace: 'shop', rangeId: 7 }
    freezes.see(phase === '' ? [] : [transfer], at * 1000, at * 1000 + 100)
  }
  expect(freezes.longest().get('shop')?.get(7)).toBe(expected)
})
