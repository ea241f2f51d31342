import { expect, it } from 'vitest'
import { planReaders } from './reader-plan.ts'

const IDLE = { isWanted: true, isOverdue: false, hasLeft: false, followingBoot: 'a', provenBoot: undefined }

it.each([
  ['keeps a reader that follows', 'a', {}, 'a', false],
  ['keeps a silent reader that nobody waits for', 'a', { followingBoot: undefined }, 'a', false],
  ['waits for a new owner before it lists it', '', {}, '', true],
  ['lists it once it has the mark', '', { provenBoot: 'a' }, 'a', true],
  ['does not wait for an owner that lags', '', { followingBoot: undefined }, '', false],
  ['gives up a join that holds a commit up', '', { isOverdue: true, provenBoot: 'a' }, '', false],
  ['does not list a standby without tenants', '', { isWanted: false }, '', false],
  ['lets an overdue reader leave', 'a', { isOverdue: true }, 'a leaving', false],
  ['lets a reader without tenants leave', 'a', { isWanted: false }, 'a leaving', false],
  ['keeps it until its right has ended', 'a leaving', { isOverdue: true }, 'a leaving', false],
  ['drops it then', 'a leaving', { isOverdue: true, hasLeft: true }, '', false],
  ['needs a mark to take it back', 'a leaving', {}, 'a leaving', true],
  ['takes it back with one', 'a leaving', { provenBoot: 'a', hasLeft: true }, 'a', true],
  ['takes no mark of an earlier run for proof', 'a', { followingBoot: 'b', provenBoot: 'a' }, 'a', true],
  ['lists the new run of a restarted reader', 'a', { followingBoot: 'b', provenBoot: 'b' }, 'b', true],
])('%s', (_, before, facts, after, isJoining) => {
  const eu = { nodeId: 'eu-pg', region: 'eu' }
  const listOf = (text) => (text === '' ? [] : [{ ...eu, boot: text[0], leaving: text.endsWith('leaving') }])
  const { readers, joining } = planReaders(listOf(before), [{ ...eu, ...IDLE, ...facts }])
  expect([readers, joining.length === 1]).toEqual([listOf(after), isJoining])
})
