import { MeridianError } from '@meridian/topology'
import { expect, test } from 'vitest'
import { failureOf } from './failure.ts'

test('reports the first failure if the clean-up fails too', () => {
  const first = new MeridianError('CONFIG_INVALID', 'the copy cannot be adopted')
  const both = new SuppressedError(new Error('the link is gone'), first, 'An error was suppressed during disposal')
  expect(failureOf(both, 'meridian up')).toMatchObject({ code: 'CONFIG_INVALID', message: first.message })
})
