import { Option } from 'commander'
import { keyOfBytes, MeridianError, parseKey } from '@meridian/topology'
import type { Key } from '@meridian/topology'

/** Bounds as typed. A user who states their kind is not asked about it. */
export interface BoundOptions {
  readonly hex?: readonly Key[]
  readonly text?: readonly Key[]
}

export const hexOption = (): Option =>
  new Option(
    '--hex <bytes,...>',
    'bounds as hexadecimal bytes, such as 40,80,c0, for keys that begin with a hash',
  ).argParser(gathered(hexBounds))

export const textOption = (): Option =>
  new Option('--text <key,...>', 'bounds as text, even if they look like hexadecimal bytes').argParser(
    gathered(textBounds),
  )

/** A repeated option adds to the list. */
export const gathered =
  <T>(parse: (text: string) => readonly T[]) =>
  (text: string, before?: readonly T[]): readonly T[] => [...(before ?? []), ...parse(text)]

/** Keys separated by commas; `\x2c` stands for a comma. */
export const textBounds = (text: string): Key[] => text.split(',').map(parseKey)

export function hexBounds(text: string): Key[] {
  return text.split(',').map((each) => {
    const digits = each.trim().replace(/^0x/i, '')
    if (/^([0-9a-f]{2})+$/i.test(digits)) return keyOfBytes(Buffer.from(digits, 'hex'))
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${JSON.stringify(each)} is not a list of bytes: write two hexadecimal digits for each byte, such as 40 or c000`,
    )
  })
}

/**
 * Keys as typed, unless they look like bytes of a hash: as text, `40,80,c0` would put most hashed keys into one part.
 *
 * @throws MeridianError INVALID_ARGUMENT that asks which kind is meant and how to state it
 */
export function boundsOf(typed: readonly string[]): Key[] {
  const list = typed.join(',')
  const pieces = list.split(',')
  const isBytes = pieces.every((each) => /^(0x)?([0-9a-f]{2})+$/i.test(each))
  const isHash = pieces.every((each) => each.length === 2) || /0x|[a-f]/i.test(list)
  if (isBytes && isHash && /\d/.test(list)) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `is ${list} hexadecimal or text? For bytes of a hash write --hex ${list}; for plain text write --text ${list}`,
    )
  }
  return typed.map(parseKey)
}
