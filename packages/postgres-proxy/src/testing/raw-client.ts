// A client for tests that sends single protocol messages, in orders that no driver produces.

import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { deriveKeys } from '../login/scram.ts'
import { ServerConnection } from '../server-connection.ts'
import { CLIENT, errorOf, Fields, int16, message, SERVER } from '../wire/messages.ts'
import type { Peer } from '../wire/peer.ts'

export const NEVER: AbortSignal = new AbortController().signal

export const query = (text: string): Buffer => message(CLIENT.query, text)
export const bind = (name: string, ...values: string[]): Buffer =>
  message(
    CLIENT.bind,
    '',
    name,
    int16(0),
    int16(values.length),
    ...values.flatMap((each) => [Buffer.byteLength(each), Buffer.from(each)]),
    int16(0),
  )
export const execute = (rowsMax = 0): Buffer => message(CLIENT.execute, '', rowsMax)
export const copyData = (text: string): Buffer => message(CLIENT.copyData, Buffer.from(text))

/** A session of `app` for messages that no driver sends. */
export async function rawSession(port: number, database = 'shop/1'): Promise<Peer> {
  const parameters = new Map(Object.entries({ user: 'app', database }))
  const login = {
    parameters,
    keysFor: deriveKeys.bind(undefined, TEST_PASSWORD),
    wayTo: () => Promise.resolve({}),
  }
  return (await ServerConnection.open(`127.0.0.1:${port}`, login, NEVER)).peer
}

/** What a server sends, in short: the type, and the code of an error, the first value of a row, or the status. */
export async function answers(peer: Peer, isLast: (answer: string) => boolean = () => false): Promise<string[]> {
  const found: string[] = []
  for (;;) {
    const whole = await peer.next(Infinity, NEVER).catch(() => undefined)
    if (whole === undefined) return [...found, 'closed']
    const [type = 0] = whole
    if (type === SERVER.parameter) continue
    const answer = `${String.fromCharCode(type)} ${detailOf(type, whole)}`.trim()
    found.push(answer)
    if (isLast(answer)) return found
  }
}

export const isReady = (answer: string): boolean => answer.startsWith('Z')

function detailOf(type: number, whole: Buffer): string | undefined {
  if (type === SERVER.error) return errorOf(whole).code
  if (type === SERVER.dataRow) return new Fields(whole, 7).value()
  return type === SERVER.ready ? whole.toString('latin1', 5) : ''
}
