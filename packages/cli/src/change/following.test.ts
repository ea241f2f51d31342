import { EventEmitter } from 'node:events'
import type { Operations } from '@meridian/client'
import { ManualClock } from '@meridian/loop/testing'
import { MeridianError } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { followTransfer } from './following.ts'
import { operationSample } from '../../test/operation-samples.ts'
import { recordedProgram } from '../../test/recorded-run.ts'

/** A context whose clock moves by itself as soon as everybody waits for it. */
function running() {
  const clock = new ManualClock()
  const { program, stderr } = recordedProgram({ clock, signals: new EventEmitter() })
  const context = program.context()
  return {
    context,
    clock,
    stderr,
    until: async <T>(work: Promise<T>): Promise<T> => {
      let over = false
      const end = (): void => {
        over = true
      }
      work.then(end, end)
      for (let turns = 0; !over; turns += 1) {
        if (turns > 5000) throw new Error(`not over after ${clock.nowMs()} ms; ${clock.sleeping} asleep`)
        await clock.advance(100)
      }
      return work
    },
  }
}

/** Servers that carry out a transfer, one phase per look. */
function transfer(way = ['follow', 'freeze', 'clean', 'done']): Pick<Operations, 'get'> {
  return {
    get: (operation) => {
      const phase = way.shift() ?? 'done'
      const ended = phase === 'done' || phase === 'aborted'
      return Promise.resolve(
        operationSample({ operation, phase, ended, note: phase === 'follow' ? 'copying to eu: 40 %' : '' }),
      )
    },
  }
}

describe('following a transfer', () => {
  it('prints each phase until the transfer has ended', async () => {
    const { context, until, stderr } = running()
    const progress = await until(followTransfer(context, transfer(), operationSample(), 0))
    expect(progress.operation.phase).toBe('done')
    expect(progress.frozenMsMax).toBe(200)
    expect(stderr).toEqual([
      '    0 ms  preparing eu\n',
      '  100 ms  copying to eu: 40 %\n',
      '  200 ms  pausing writes in us\n',
      '  300 ms  opening in eu\n',
      '  400 ms  moved\n',
    ])
  })

  it('ends with an error at the timeout of the command if no server answers', async () => {
    const { context, until, clock } = running()
    const nobody = { get: () => Promise.reject(new MeridianError('UNAVAILABLE', 'nobody there')) }
    await expect(until(followTransfer(context, nobody, operationSample(), 0))).rejects.toMatchObject({
      code: 'UNAVAILABLE',
    })
    expect(clock.nowMs()).toBeGreaterThanOrEqual(context.options.timeoutMs)
  })
})
