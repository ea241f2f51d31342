import { EMPTY_KEY, EVERY_KEY, keyOfText, parseShardId } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { expect, it } from 'vitest'
import { gatherCopies } from './plan/standby.ts'
import type { Step } from './plan/step.ts'
import { Schedule } from './schedule.ts'

const LOW = { start: EMPTY_KEY, end: keyOfText('m') }
const HIGH = { start: keyOfText('m'), end: EMPTY_KEY }
const claim = (keys: KeyRange): Step => ({ kind: 'claim-keys', on: keys, keys, shard: parseShardId('1.0') })
const retentionSlot = (more: Partial<Step> = {}): Step => ({
  ...more,
  kind: 'create-retention-slot',
  on: 'retentionSlot',
})

it('starts no step on keys that another has changed since the state was read', () => {
  const schedule = new Schedule(() => 0)
  const [low, all, high] = [claim(LOW), claim(EVERY_KEY), claim(HIGH)]
  expect(schedule.take([low, all, high], [], 0)).toEqual([[low, high]])
  const busy = schedule.running
  for (const step of busy) schedule.ended(step, 1)
  expect(schedule.take([all], busy, 2)).toEqual([])
  expect(schedule.take([all], schedule.running, 3)).toEqual([[all]])
})

it('counts a delay anew after a break or progress', () => {
  const schedule = new Schedule(() => 0)
  const take = (nowMs: number, progress: number): number =>
    schedule.take([retentionSlot({ afterMs: 10, progress })], [], nowMs).length
  expect([take(0, 1), take(10, 2), schedule.take([], [], 15).length, take(20, 2), take(30, 2)]).toEqual([0, 0, 0, 0, 1])
})

it('begins one first copy for many ranges that come in pages, and at once for a few', () => {
  const sizesOf = (schedule: Schedule, length: number, nowMs: number): number[] => {
    const steps = Array.from({ length }, (_, at) => {
      const on = { start: keyOfText(`${100 + at}a`), end: keyOfText(`${100 + at}b`) }
      return { kind: 'copy-rows', on, peer: 'a', stream: { kind: 'temporary' } } as Step
    })
    return schedule.take(gatherCopies(steps) as Step[], [], nowMs).map((batch) => batch.length)
  }
  const schedule = new Schedule(() => 0)
  expect([32, 64, 96, 96, 96].flatMap((length, at) => sizesOf(schedule, length, 1000 * at))).toEqual([96])
  expect(sizesOf(new Schedule(() => 0), 3, 0)).toEqual([3])
})

it('advances the retention slot only to the lowest LSN that was planned during its delay', () => {
  const schedule = new Schedule(() => 0)
  const take = (nowMs: number, lsn: number): Step[] =>
    schedule.take([{ kind: 'advance-retention-slot', on: 'retentionSlot', lsn, afterMs: 10 }], [], nowMs).flat()
  expect([take(0, 200), take(5, 100), take(10, 300)]).toMatchObject([[], [], [{ lsn: 100 }]])
})

it('cuts a delay short without counting it anew', () => {
  const schedule = new Schedule(() => 0)
  const take = (nowMs: number, more = {}): number =>
    schedule.take([retentionSlot({ afterMs: 50, ...more })], [], nowMs).length
  expect([take(0), take(9, { soonerMs: 10 }), take(10), take(11, { soonerMs: 10 })]).toEqual([0, 0, 0, 1])
})

it('reports a failure for as long as its step is planned, and pauses before the next try', () => {
  const schedule = new Schedule(() => 0.5)
  schedule.ended(schedule.take([retentionSlot()], [], 0)[0] ?? expect.unreachable(), 0, 'no slot is free')
  schedule.take([], [], 1)
  expect(schedule.take([retentionSlot()], [], 2)).toEqual([])
  expect(schedule.failures).toEqual([
    { on: 'retentionSlot', obstacle: 'the step "create-retention-slot" fails: no slot is free' },
  ])
  expect(schedule.take([retentionSlot()], [], 1_000)).toHaveLength(1)
  schedule.take([], [], 9_000)
  expect(schedule.failures).toEqual([])
})

it('lets no long step hold a short one up', () => {
  const long = Array.from({ length: 7 }, (_, at): Step => ({
    kind: 'create-retention-slot',
    on: `retentionSlot ${at}`,
  }))
  const short: Step = { kind: 'set-synchronous', on: 'names', names: '' }
  expect(new Schedule(() => 0).take([...long, short], [], 0).flat()).toEqual([...long.slice(0, 6), short])
})

it('gathers long steps while a batch of their kind runs', () => {
  const schedule = new Schedule(() => 0)
  expect(schedule.take([claim(LOW)], [], 0)).toHaveLength(1)
  expect(schedule.take([claim(LOW), claim(HIGH)], schedule.running, 1)).toEqual([])
})

it('does not let one range fail the others for ever', () => {
  const schedule = new Schedule(() => 0.5)
  let left = Array.from({ length: 300 }, (_, at) => claim({ start: keyOfText(`${at}a`), end: keyOfText(`${at}b`) }))
  const bad = left[0] ?? expect.unreachable()
  for (let nowMs = 0; nowMs < 20_000; nowMs += 50) {
    for (const batch of schedule.take(left, [], nowMs)) {
      if (!batch.includes(bad)) left = left.filter((step) => !batch.includes(step))
      schedule.ended(batch, nowMs, batch.includes(bad) ? 'it has stray rows' : undefined)
    }
  }
  expect(left).toEqual([bad])
})

it('gathers the seals of a takeover while one batch of them runs', () => {
  const schedule = new Schedule(() => 0)
  const [low, high] = [LOW, HIGH].map((on) => ({ kind: 'seal-copy', on }) as Step)
  const [first] = schedule.take([low], [], 0)
  expect(schedule.take([low, high], schedule.running, 1)).toEqual([])
  schedule.ended(first, 2)
  expect(schedule.take([high], schedule.running, 3)).toEqual([[high]])
})

it('never starts a subscription beside the beginning of an ownership', () => {
  const steps = (['start-stream', 'begin-ownership'] as const).map((kind) => ({ kind, on: kind }) as Step)
  for (const planned of [steps, steps.toReversed()])
    expect(new Schedule(() => 0).take(planned, [], 0)).toEqual([planned.slice(0, 1)])
})
