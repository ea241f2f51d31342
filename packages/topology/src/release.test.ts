import { expect, test } from 'vitest'
import { canRun, checkRelease, RELEASE, reportedRelease } from './release.ts'

const release = (format: number, oldestFormat: number) => ({ version: '9.9.9', format, oldestFormat })

test.each([
  ['the same format', release(3, 3), 3, undefined],
  ['newer, and reads the old format', release(4, 2), 3, undefined],
  ['older', release(2, 1), 3, /^Meridian 9.9.9 is too old .* writes format 2 and the cluster version is 3/],
  [
    'newer, and no longer reads the old format',
    release(5, 4),
    3,
    /^Meridian 9.9.9 is too new .* upgrade finalize.*Upgrade a stopped cluster/,
  ],
  ['older than the previous release', release(6, 1), 7, /too old .*Upgrade a stopped cluster/],
])('a process is %s', (_, own, clusterVersion, refused) => {
  const check = () => checkRelease(own, clusterVersion)
  if (refused === undefined) expect(check).not.toThrow()
  else
    expect(check).toThrow(
      expect.objectContaining({ code: 'VERSION_MISMATCH', message: expect.stringMatching(refused) }),
    )
})

test('a record or message of 0.1.0 names no release', () => {
  expect(reportedRelease({})).toEqual({ version: '0.1.0', format: 1 })
  expect(reportedRelease({ version: '', format: 0 })).toEqual({ version: '0.1.0', format: 1 })
  expect(reportedRelease(RELEASE)).toEqual({ version: RELEASE.version, format: RELEASE.format })
})

test.each([
  ['0.2.0', 1, true],
  ['0.2.0', 2, true],
  ['0.1.0', 2, false],
  ['0.10.0', 2, true],
  [RELEASE.version, RELEASE.format, true],
  // An unknown format: only a later release may write it.
  [RELEASE.version, RELEASE.format + 1, false],
  ['99.0.0', RELEASE.format + 1, true],
])('%s in a world with cluster version %i: %s', (version, clusterVersion, expected) => {
  expect(canRun(version, clusterVersion)).toBe(expected)
})
