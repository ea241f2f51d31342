import { expect, test } from 'vitest'
import { failureText } from './failure-text.ts'

const UNCONNECTED = 'No connection established. Last error: Error: '

test.each([
  [`${UNCONNECTED}connect ECONNREFUSED 10.0.0.1:1. Resolution note: `, 'a:1 does not answer: nothing listens there'],
  [
    `${UNCONNECTED}Client network socket disconnected before secure TLS connection was established. Resolution note: `,
    'a:1 does not answer: it closed the connection at once',
  ],
  [`${UNCONNECTED}no TLS handshake within 10000 ms.`, 'a:1 does not answer: the attempt to connect timed out'],
  ['Deadline exceeded after 6.501s,LB pick: 0.001s,remote_addr=10.0.0.1:1', 'a:1 did not answer within 6.5 s'],
  [`${UNCONNECTED}certificate has expired. Resolution note: `, `a:1: ${UNCONNECTED}certificate has expired.`],
])('%s', (details, text) => expect(failureText('a:1', details)).toBe(text))
