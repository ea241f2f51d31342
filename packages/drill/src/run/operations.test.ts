import type { HistoryEvent } from '@meridian/history'
import { MeridianError, regionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { parseDrill } from '../file/read-drill.ts'
import { playDrill } from './play-drill.ts'
import type { Stage } from './stage.ts'

const REFUSAL = new MeridianError('UNAVAILABLE', 'the database is down')

/** Plays promotions that meet these errors in turn, and then succeed. Time passes only in sleeps. */
async function play(steps: readonly string[], errors: Error[]) {
  const { drill } = parseDrill(`{ name: a, workload: { kind: postgres }, steps: [${steps.join(', ')}] }`, 'a.yaml')
  const events: Partial<HistoryEvent>[] = []
  let nowMs = 0
  const sleep = async (ms: number, signal: AbortSignal): Promise<void> => {
    await new Promise(setImmediate)
    signal.throwIfAborted()
    nowMs += ms
  }
  const stage = {
    drill,
    context: { clock: { nowMs: () => nowMs, sleep }, terminal: { note: () => {} }, now: () => new Date(0) },
    recorder: { now: () => nowMs, record: (event: HistoryEvent) => events.push(event) },
    cluster: { known: regionId },
    workload: { layout: {} },
    observer: { ranges: [{ owner: 'us' }], operations: new Map(), last: () => 'us', repeat: () => {} },
    pulse: { beats: [] },
    faults: { isEmpty: true, end: () => Promise.resolve() },
    background: new Map(),
    regions: { $region: 'eu' },
    inLab: async () => {
      await Promise.resolve()
      const error = errors.shift()
      if (error !== undefined) throw error
      return { hit: ['eu/postgres'], note: '', proof: 'promoted' }
    },
  }
  const ended = await playDrill(stage as unknown as Stage, new AbortController(), new AbortController().signal)
  return {
    ended,
    done: events.filter(({ kind }) => kind === 'drill.fault'),
    steps: events.flatMap((event) => (event.kind === 'drill.step' ? `${event.number} ${event.phase}` : [])),
  }
}

test('a refused operation fails the drill, and is not recorded as done', async () => {
  const { ended, done, steps } = await play(['promote: {}', 'wait: 1s'], [REFUSAL])
  expect(ended).toMatchObject({ outcome: 'failed', why: 'the database is down' })
  expect([done, steps]).toEqual([[], ['1 begin', '1 failed']])
})

test('with repeat, only the last try counts, and the record has the refusals', async () => {
  const { ended, done } = await play(['promote: { repeat: true }'], [REFUSAL, REFUSAL])
  expect(ended.outcome).toBe('completed')
  expect(done).toMatchObject([
    { t0: 4000, proof: 'promoted', note: 'It was refused 2 times, at first so: the database is down' },
  ])
})

test.each([
  ['a bug', [new MeridianError('INTERNAL', 'a bug')]],
  ['the database is down', Array.from({ length: 1000 }, () => REFUSAL)],
])('repeat gives up: %s', async (why, errors) => {
  const { ended, done } = await play(['promote: { repeat: true }'], errors)
  expect([ended, done]).toMatchObject([{ outcome: 'failed', why }, []])
})

test('the next step begins beside one in the background, and the drill waits for both', async () => {
  const { ended, steps } = await play(['promote: { background: true, repeat: true }', 'wait: 1s'], [REFUSAL, REFUSAL])
  expect([ended.outcome, steps]).toEqual(['completed', ['1 begin', '2 begin', '2 end', '1 end']])
})

test('a failure in the background ends the step beside it, and is the cause', async () => {
  const { ended, steps } = await play(['promote: { background: true }', 'wait: 1s', 'wait: 1s'], [REFUSAL])
  expect(ended).toMatchObject({ outcome: 'failed', why: 'the database is down' })
  expect(steps).toEqual(['1 begin', '2 begin', '1 failed'])
})
