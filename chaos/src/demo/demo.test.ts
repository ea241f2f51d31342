import { readFileSync } from 'node:fs'
import { judge } from '@meridian/history/checkers'
import { ManualClock } from '@meridian/loop/testing'
import { messageOf } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { ACT_NAMES, actsToPlay, storyOf } from './acts.ts'
import { DeafBus } from './deaf-bus.ts'
import { sampleOf, seededRandom } from '@meridian/drill/workload/seeded-random'
import { PATIENCE_MS, untilDone, waitUntil } from '@meridian/drill/wait-until'

describe('the acts of the demo', () => {
  it('are all run by default', () => {
    expect(actsToPlay(undefined).map(({ name }) => name)).toEqual(ACT_NAMES.slice(1, -1))
  })

  it.each([
    { asked: ['up'], played: [] },
    { asked: ['load'], played: ['load'] },
    { asked: ['tax', 'stale'], played: ['load', 'stale', 'tax'] },
    { asked: ['reference'], played: ACT_NAMES.slice(1, -1) },
    { asked: ['postgres'], played: ['adopt', 'move', 'outage', 'return', 'verify'] },
    { asked: ['up', 'verify'], played: ['adopt', 'verify'] },
    { asked: ['outage'], played: ['adopt', 'move', 'outage', 'return'] },
    { asked: ['return'], played: ['adopt', 'move', 'outage', 'return'] },
  ])('are run together with those that they need: $asked run $played', ({ asked, played }) => {
    expect(actsToPlay(asked).map(({ name }) => name)).toEqual(played)
  })

  it('are refused if their name is unknown', () => {
    expect(() => actsToPlay(['encore'])).toThrow(/"encore"; the acts are: up, load/)
  })

  it('are refused if they need different clusters', () => {
    expect(() => actsToPlay(['loss', 'move'])).toThrow('move runs on PostgreSQL, and loss on reference nodes')
  })

  it('get PostgreSQL from the launcher if they need it', () => {
    const launcher = readFileSync(new URL('../../../tools/launcher/postgres.sh', import.meta.url), 'utf8')
    expect(launcher).toContain(
      `POSTGRES_ACTS='postgres ${actsToPlay(['postgres'])
        .map(({ name }) => name)
        .join(' ')}'`,
    )
  })

  it.each(['postgres', 'reference'])('of %s have claims that name only them, and none holds by itself', (word) => {
    const played = new Set(['up', ...actsToPlay([word]).map(({ name }) => name)])
    const claims = storyOf([word]).claims('cities')
    expect(judge(claims, played, []).map(({ verdict }) => verdict)).toEqual(claims.map(() => 'unknown'))
  })
})

describe('a sample', () => {
  it('is the same for the same seed, and has no item twice', () => {
    const items = Array.from({ length: 100 }, (_, i) => i)
    const sample = sampleOf(items, 20, seededRandom(7))
    expect(sampleOf(items, 20, seededRandom(7))).toEqual(sample)
    expect(new Set(sample).size).toBe(20)
    expect(sampleOf(items, 20, seededRandom(8))).not.toEqual(sample)
    expect([...sampleOf(items, 200, seededRandom(7))].toSorted((a, b) => a - b)).toEqual(items)
    expect(items[0]).toBe(0)
  })
})

describe('a wait', () => {
  it('names what it waits for, and ends with an error after some time', async () => {
    const clock = new ManualClock()
    const told: string[] = []
    const signal = new AbortController().signal
    const waiting = waitUntil({ clock, signal, printer: { progress: (text) => told.push(text) } }, 'Godot', () => false)
    const failed = expect(waiting).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: 'gave up waiting for Godot after 5.0 min',
    })
    for (let ms = 0; ms <= PATIENCE_MS + 1000; ms += 1000) await clock.advance(1000)
    await failed
    expect(told).toContain('waiting for Godot, 2.0 s')
  })

  it.each([
    { failures: 2, outcome: 'done' },
    { failures: Infinity, outcome: 'gave up waiting for Godot after 5.0 min: not today' },
  ])('repeats work that fails $failures times: $outcome', async ({ failures, outcome }) => {
    const clock = new ManualClock()
    let calls = 0
    const work = () => ((calls += 1) > failures ? Promise.resolve('done') : Promise.reject(new Error('not today')))
    const ended = untilDone({ clock, signal: new AbortController().signal }, 'Godot', work).catch(messageOf)
    for (let ms = 0; ms <= PATIENCE_MS + 1000; ms += 1000) await clock.advance(1000)
    expect(await ended).toBe(outcome)
  })
})

describe('a bus that can be silenced', () => {
  it('delivers messages until it is silenced', async () => {
    const handlers: ((payload: Uint8Array) => void)[] = []
    const bus = new DeafBus({
      connected: true,
      publish: () => {},
      subscribe: (_, handler) => {
        handlers.push(handler)
        return Promise.resolve({ [Symbol.asyncDispose]: () => Promise.resolve() })
      },
      [Symbol.asyncDispose]: () => Promise.resolve(),
    })
    const heard: number[] = []
    await bus.subscribe('x', (payload) => heard.push(payload.length))
    for (const handler of handlers) handler(Buffer.from('1'))
    bus.deafen()
    for (const handler of handlers) handler(Buffer.from('22'))
    expect(heard).toEqual([1])
  })
})
