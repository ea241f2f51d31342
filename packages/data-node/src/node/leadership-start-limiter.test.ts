import { rangeId, shardId } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import type { ShardRecord } from '@meridian/agent/fence'
import { LeadershipStartLimiter } from './leadership-start-limiter.ts'

const id = (ordinal: number): ShardId => shardId(rangeId(1), ordinal)
/** Only the shard of the record matters here. */
const record = (ordinal: number): ShardRecord => ({ shardId: id(ordinal) }) as ShardRecord
const whenBusy = { lagMs: 200, forMs: 3000, startingMax: 1, startingMsMax: 5000 }
const bounds = { startingMax: 2, startingMsMax: 1000, whenBusy }
const prompt = { lagMs: () => 0 }

describe('leaderships that were assigned to a node', () => {
  it('start in order of arrival, a few at a time', () => {
    const leadershipStarts = new LeadershipStartLimiter(bounds, prompt)
    expect([1, 2, 3, 4, 5].map((each) => leadershipStarts.admit(record(each), 0))).toEqual([
      true,
      true,
      false,
      false,
      false,
    ])
    const rising = new Set([id(1), id(2)])
    const next = (nowMs: number) => {
      const begun = leadershipStarts.next(nowMs, (shard) => rising.has(shard)).map(({ shardId: each }) => each)
      for (const each of begun) rising.add(each)
      return begun
    }
    expect(next(10)).toEqual([])
    rising.delete(id(2))
    expect(next(20)).toEqual([id(3)])
    rising.clear()
    expect(next(30)).toEqual([id(4), id(5)])
    expect(leadershipStarts.waiting).toBe(0)
  })

  it('are fewer, and may take longer, until the event loop has not lagged for a while', () => {
    let lagMs = 201
    const leadershipStarts = new LeadershipStartLimiter(bounds, { lagMs: () => lagMs })
    expect([1, 2, 3, 4].map((each) => leadershipStarts.admit(record(each), 0))).toEqual([true, false, false, false])
    expect(leadershipStarts.next(4999, () => true)).toEqual([])
    expect(leadershipStarts.next(5000, () => true)).toEqual([record(2)])
    lagMs = 200
    expect(leadershipStarts.next(7999, () => true)).toEqual([])
    expect(leadershipStarts.next(8000, () => true)).toEqual([record(3), record(4)])
  })

  it('do not block others for ever: a start that hangs does not count after some time', () => {
    const leadershipStarts = new LeadershipStartLimiter(bounds, prompt)
    for (const each of [1, 2, 3]) leadershipStarts.admit(record(each), 0)
    expect(leadershipStarts.next(999, () => true)).toEqual([])
    expect(leadershipStarts.next(1000, () => true)).toEqual([record(3)])
  })

  it('keep their place in the queue and use their newest record, until they are withdrawn', () => {
    const leadershipStarts = new LeadershipStartLimiter({ ...bounds, startingMax: 1 }, prompt)
    for (const each of [1, 2, 3]) leadershipStarts.admit(record(each), 0)
    const newer = record(2)
    expect(leadershipStarts.admit(newer, 1)).toBe(false)
    const [first] = leadershipStarts.next(2, () => false)
    expect(first).toBe(newer)
    leadershipStarts.withdraw(id(3))
    expect(leadershipStarts.next(3, () => false)).toEqual([])
  })

  it('do not overtake earlier ones that still wait', () => {
    const leadershipStarts = new LeadershipStartLimiter({ ...bounds, startingMax: 1 }, prompt)
    for (const each of [1, 2]) leadershipStarts.admit(record(each), 0)
    expect(leadershipStarts.admit(record(3), 2000)).toBe(false)
    expect(leadershipStarts.next(2000, () => false)).toEqual([record(2)])
  })
})
