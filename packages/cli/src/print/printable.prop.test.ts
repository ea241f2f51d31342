import fc from 'fast-check'
import { jsonText } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { printable, printableBytes } from './printable.ts'

const HOSTILE = '\u001b[2J\u0007\u009b31m\u202egnp.exe\u0000\r\n'
/** Characters that control a terminal or that it does not show. */
const OBEYED = /[\p{C}\u2028\u2029]/u

describe('control characters are escaped', () => {
  it('in text', () => {
    fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => {
        expect(printable(text)).not.toMatch(OBEYED)
      }),
    )
  })

  it('in bytes', () => {
    fc.assert(
      fc.property(fc.uint8Array(), (bytes) => {
        expect(printableBytes(bytes)).not.toMatch(OBEYED)
      }),
    )
  })

  it('in JSON, without a change of its meaning', () => {
    expect(jsonText({ text: HOSTILE }, 'line')).not.toMatch(OBEYED)
    fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => {
        const line = jsonText({ text }, 'line')
        expect(line).not.toMatch(/[\p{Cc}\p{Cf}\p{Cs}]/u)
        expect(JSON.parse(line)).toEqual({ text })
      }),
    )
  })
})
