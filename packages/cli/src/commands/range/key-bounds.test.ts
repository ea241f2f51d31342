import { formatKey } from '@meridian/topology'
import { expect, test } from 'vitest'
import { boundsOf, hexBounds, textBounds } from './key-bounds.ts'
import { recordedRun } from '../../../test/recorded-run.ts'

test('bytes are written in hexadecimal', () => {
  expect(hexBounds('40,0x80, c0ff').map(formatKey)).toEqual(['@', '\\x80', '\\xc0\\xff'])
  expect(() => hexBounds('40,8')).toThrow('"8" is not a list of bytes')
})

test.each([['40,80,c0'], ['10,20,30'], ['0x40'], ['3fa9,7b00']])(
  '%s could be hexadecimal or text, so it is refused',
  (list) => {
    expect(() => boundsOf(list.split(','))).toThrow(`is ${list} hexadecimal or text?`)
    expect(textBounds(list).map(formatKey)).toEqual(list.split(','))
  },
)

test.each([['FR,GB'], ['be,de'], ['US/45,US/5'], ['1000,2000'], ['p'], ['2988507']])('%s is read as text', (list) => {
  expect(boundsOf(list.split(',')).map(formatKey)).toEqual(list.split(','))
})

test('unclear bounds are refused before any server is called, and the error shows both ways to write them', async () => {
  for (const args of [
    ['range', 'open', 'demo/', '--shards-at', '40,80,c0'],
    ['range', 'open', 'demo/', '--shards-at', '40,80', '--shards-at', 'c0'],
    ['range', 'split', 'demo', '40', '80', 'c0'],
    ['range', 'split', 'demo', '40,80,c0'],
  ]) {
    const { exit, stderr } = await recordedRun(args)
    expect(exit).toBe(2)
    expect(stderr).toContain('write --hex 40,80,c0; for plain text write --text 40,80,c0')
  }
  expect((await recordedRun(['range', 'open', 'demo/', '--shards', '513'])).stderr).toContain('from 1 to 512')
  expect((await recordedRun(['range', 'open', 'demo/', '--shards', '4', '--hex', '40'])).stderr).toContain('only once')
})
