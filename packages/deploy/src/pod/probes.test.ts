import { expect, it } from 'vitest'
import { isReady } from './probes.ts'

it.for([
  ['a process that works', 'ready', [undefined], true],
  ['the first install', 'waiting', ['waiting', 'waiting'], true],
  ['a new pod beside one that works', 'waiting', ['waiting', 'ready'], false],
  ['a sibling that may work', 'waiting', [undefined], false],
  ['a process that does not answer', 'silent', ['waiting'], false],
] as const)('readiness: %s', async ([, own, siblings, expected]) => {
  expect(await isReady(own, () => Promise.resolve(siblings))).toBe(expected)
})
