import { MeridianError, regionId } from '@meridian/topology'
import type { ErrorCode } from '@meridian/topology'
import { expect, it } from 'vitest'
import { doubtAboutSilence } from './confirm-silence.ts'

/** What each region that renews says about `us`. `eu` asks. */
type Reports = Readonly<Record<string, readonly string[] | ErrorCode>>

it.each<[string, Reports, string | undefined]>([
  ['two regions hear nothing', { eu: [], ap: [] }, undefined],
  ['it answers here', { eu: ['s:1'], ap: [] }, 'us still runs: s:1 answers eu'],
  ['only one region reaches it', { eu: [], ap: [], sa: ['n:1'] }, 'us still runs: n:1 answers sa'],
  [
    'this region is cut off',
    { eu: [], ap: 'UNAVAILABLE' },
    'no second region confirms that us is silent: no answer from ap',
  ],
  [
    'only the region itself confirms it',
    { eu: [], us: [], ap: 'OUTCOME_UNKNOWN' },
    'no second region confirms that us is silent: no answer from ap',
  ],
  ['one of two others confirms it', { eu: [], ap: 'UNAVAILABLE', sa: [] }, undefined],
  ['no other region is left', { eu: [] }, undefined],
])('whether a region counts as silent, when %s', async (_, reports, doubt) => {
  const from = (asked: string) => {
    const report = reports[asked] ?? []
    return typeof report === 'string' ? Promise.reject(new MeridianError(report, 'no')) : Promise.resolve(report)
  }
  const probes = { own: regionId('eu'), fromHere: () => from('eu'), from }
  const renewing = Object.keys(reports).map(regionId)
  expect(await doubtAboutSilence(probes, regionId('us'), renewing, new AbortController().signal)).toBe(doubt)
})
