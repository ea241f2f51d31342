import { systemClock } from '@meridian/loop'
import { expect, it, vi } from 'vitest'
import { VisibleCommits } from './visible-commits.ts'

const WAITING = { isSynchronous: true, flushedLsn: 100, confirmedLsn: 90, writers: ['7', '8'] }

it.each([
  ['nothing has changed', {}, false],
  ['one writer is left', { writers: ['8'] }, false],
  ['the standby has confirmed only a part', { confirmedLsn: 99 }, false],
  ['the standby has lost its slot', { confirmedLsn: null }, false],
  ['only later writers are left', { flushedLsn: 200, writers: ['9'] }, true],
  ['the standby has confirmed them, and a writer stays open', { flushedLsn: 200, confirmedLsn: 100 }, true],
  ['commits no longer wait', { isSynchronous: false }, true],
])('judges earlier commits when %s', (_, change, isVisible) => {
  let [nowMs, progress] = [1_000, WAITING]
  using _clock = vi.spyOn(systemClock, 'nowMs').mockImplementation(() => nowMs)
  const commits = new VisibleCommits((_sql, onRow) => onRow([JSON.stringify(progress)], nowMs))
  commits.check(1_000)
  ;[nowMs, progress] = [2_000, { ...WAITING, ...change }]
  expect(commits.check(1_000)).toBe(false)
  expect(commits.check(1_000)).toBe(isVisible)
  expect(commits.check(2_001)).toBe(false)
})
