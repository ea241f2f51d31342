import { expect, it } from 'vitest'
import { message } from '../../wire/messages.ts'
import { withoutFinishedReads } from './finished-reads.ts'

/** Each letter is a message type of the protocol. All use the unnamed portal. */
const messages = (letters: string) =>
  Array.from(letters.replaceAll(' ', ''), (type) => message(type.charCodeAt(0), { D: 'P', Z: 'T' }[type] ?? '', ''))

it.each([
  ['a Query', 'Q Q Q', 'CZ TDDCZ TCZ', [1], 'Q Q', 'CZ TCZ'],
  ['a Bind, but not its Parse', 'Q PBDES', 'CZ 12TDCZ', [2], 'Q PS', 'CZ 1Z'],
  ['two reads of one batch', 'Q BHEH BES', 'CZ 2DC 2CZ', [1, 5], 'Q HH S', 'CZ Z'],
  ['a read after an error', 'Q BES Q Q', 'CZ EZ CZ TCZ', [1, 5], 'Q BES Q', 'CZ EZ CZ'],
  ['no failed Query', 'Q Q', 'CZ TEZ', [1], 'Q Q', 'CZ TEZ'],
  ['no suspended portal', 'Q BES', 'CZ 2DsZ', [1], 'Q BES', 'CZ 2DsZ'],
  ['no portal that is executed later', 'Q BS ES', 'CZ 2Z DCZ', [1], 'Q BS ES', 'CZ 2Z DCZ'],
  ['no read whose result the client lacks', 'Q Q', 'CZ TD', [1], 'Q Q', 'CZ TD'],
])('leaves out %s', (_, sent, received, reads, keptSent, keptReceived) => {
  expect(withoutFinishedReads({ sent: messages(sent), received: messages(received) }, reads)).toEqual({
    sent: messages(keptSent),
    received: messages(keptReceived),
  })
})
