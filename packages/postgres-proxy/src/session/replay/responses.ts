// Matches the responses in a recording with the messages that caused them. A recording has what a client has sent (`sent`) and
// got (`received`) in one transaction, so that the proxy can replay it: roll it back, and run it again in another database.
// `replay.ts` needs to know which messages were answered in full, and `finished-reads.ts` which responses belong to a read. The
// recording is fed to an `Exchange`, the proxy's model of the wire protocol, which counts the unanswered messages.

import { CLIENT, HEADER_BYTES, SERVER } from '../../wire/messages.ts'
import { Exchange } from '../exchange.ts'
import type { Recording } from './recording.ts'

/** Whether a message of the client gets no response of its own. */
export const isSilent = (type: number | undefined): boolean =>
  type === CLIENT.flush || type === CLIENT.copyData || type === CLIENT.copyDone || type === CLIENT.copyFail

export interface Responses {
  /** The complete response to each message, by the position of that message among those sent. */
  readonly byMessage: ReadonlyMap<number, readonly Buffer[]>
  /** How many messages are answered in full, or were skipped after an error. Those without a response do not count. */
  readonly answeredCount: number
  /** The responses could not all be attributed, so `byMessage` may be wrong. */
  readonly isLost: boolean
}

/** Attributes the responses that a client has received to the messages that it has sent. */
export function responsesIn({ sent, received }: Recording): Responses {
  const exchange = new Exchange()
  const answerable = [...sent.keys()].filter((at) => !isSilent(sent[at]?.[0]))
  for (const whole of sent) exchange.sent(whole.readUInt8())
  const byMessage = new Map<number, Buffer[]>()
  let responses: Buffer[] = []
  for (const whole of received) {
    const { unanswered } = exchange
    exchange.received(whole.readUInt8(), whole[0] === SERVER.ready ? whole.toString('latin1', HEADER_BYTES) : '')
    responses.push(whole)
    // A response is complete when the count of unanswered messages falls. It belongs to the oldest of those that were counted.
    if (exchange.unanswered === unanswered) continue
    byMessage.set(answerable.at(-unanswered) ?? -unanswered, responses)
    responses = []
  }
  return { byMessage, answeredCount: Math.max(0, answerable.length - exchange.unanswered), isLost: exchange.isLost }
}
