import { MeridianError, regionId } from '@meridian/topology'
import type { ErrorCode } from '@meridian/topology'
import { expect, it } from 'vitest'
import type { RegionVerdict } from './lease-watch.ts'
import { confirms, secondRegion } from './second-region.ts'

const silence = { region: regionId('lost'), counter: 7n }
const sight = (region: string, verdict: RegionVerdict, counter = 7n) => ({
  region: regionId(region),
  verdict,
  record: { counter },
})
const ALONE = 'there is no other region that could confirm it'

it.each([
  [sight('lost', 'late'), true],
  [sight('lost', 'renewing'), false],
  [sight('lost', 'late', 8n), false],
  [sight('other', 'late'), false],
])('a server confirms only what it has seen itself: %#', (seen, wanted) => {
  expect(confirms([seen], silence)).toBe(wanted)
})

it.each<[string, Record<string, ErrorCode | 'yes' | 'hangs'>, string | undefined]>([
  ['waits for no more than one region', { a: 'hangs', b: 'REGION_BUSY', c: 'yes' }, 'c confirms it'],
  ['waits while none confirms', { a: 'UNAVAILABLE', b: 'REGION_BUSY', c: 'VERSION_MISMATCH' }, undefined],
  ['goes on if no third region renews', {}, ALONE],
])('a takeover %s', async (_, answers, wanted) => {
  const ask = (asked: string): Promise<void> => {
    const answer = answers[asked] ?? 'yes'
    if (answer === 'hangs') return new Promise(() => {})
    return answer === 'yes' ? Promise.resolve() : Promise.reject(new MeridianError(answer, 'no'))
  }
  const sights = [
    sight('lost', 'overdue'),
    sight('gone', 'silent'),
    ...['own', ...Object.keys(answers)].map((each) => sight(each, 'renewing')),
  ]
  expect(await secondRegion(ask, regionId('own'), sights, silence, new AbortController().signal)).toBe(wanted)
})
