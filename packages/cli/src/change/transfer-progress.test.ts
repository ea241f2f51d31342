import { describe, expect, it } from 'vitest'
import { operationSample } from '../../test/operation-samples.ts'
import { beginProgress, lookAgain, phaseTimes } from './transfer-progress.ts'
import type { TransferProgress } from './transfer-progress.ts'

/** The progress after reading each phase at its time. */
function followed(...looks: readonly (readonly [string, number])[]): TransferProgress {
  const [[phase, atMs] = ['prepare', 0], ...rest] = looks
  return rest.reduce(
    (progress, [next, nowMs]) => lookAgain(progress, operationSample({ phase: next }), nowMs),
    beginProgress(operationSample({ phase }), atMs),
  )
}

describe('the phases of a transfer', () => {
  it('are listed with the time for which each was seen', () => {
    const progress = followed(['prepare', 0], ['prepare', 100], ['follow', 200], ['freeze', 900], ['done', 1000])
    expect(phaseTimes(progress)).toEqual([
      { phase: 'prepare', ms: 200 },
      { phase: 'follow', ms: 700 },
      { phase: 'freeze', ms: 100 },
      { phase: 'done', ms: 0 },
    ])
  })

  it('give an upper bound for the time without writes', () => {
    expect(followed(['follow', 0], ['freeze', 100], ['catch-up', 200], ['clean', 300]).frozenMsMax).toBe(300)
    expect(followed(['follow', 0], ['follow', 100], ['commit', 200], ['done', 300]).frozenMsMax).toBe(200)
    expect(followed(['follow', 0], ['freeze', 100], ['aborting', 200], ['aborted', 9000]).frozenMsMax).toBe(200)
  })

  it('give no upper bound while the range is frozen, or if the start or the end of the freeze was not seen', () => {
    expect(followed(['follow', 0], ['freeze', 100]).frozenMsMax).toBeUndefined()
    expect(followed(['follow', 0], ['clean', 100]).frozenMsMax).toBeUndefined()
    expect(followed(['freeze', 0], ['clean', 100]).frozenMsMax).toBeUndefined()
  })
})
