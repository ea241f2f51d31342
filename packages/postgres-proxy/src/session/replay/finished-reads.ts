// Shortens a recording, the messages that a transaction has `sent` and the responses that its client has `received`.
// `Recorder.take` (`recording.ts`) calls this file before a replay, in which the proxy rolls the transaction back, and sends
// those messages to another database.
//
// Repeating every statement would fail for `BEGIN; SELECT count(*) FROM accounts; UPDATE accounts ...` if only eu-west can
// answer the SELECT, and only us-east can run the UPDATE. Under READ COMMITTED, each statement has its own snapshot, so a read
// whose result the client already has can be left out of the replay.

import { portalName } from '../../wire/bind.ts'
import { CLIENT, Fields, SERVER } from '../../wire/messages.ts'
import type { Recording } from './recording.ts'
import { responsesIn } from './responses.ts'

/** Returns the positions of a Query, or of a Bind with the Describe and the Execute of its portal, if those follow at once. */
function messagesOfRead(sent: readonly Buffer[], start: number): number[] {
  const first = sent[start]
  if (first?.[0] !== CLIENT.bind) return first?.[0] === CLIENT.query ? [start] : []
  const [portal, positions] = [portalName(first), [start]]
  // A Describe names a portal with a leading `P`. A Flush may stand between the messages, and stays in the recording.
  for (let at = start + 1, whole = sent[at]; whole !== undefined; whole = sent[++at]) {
    if (whole[0] === CLIENT.execute && portalName(whole) === portal) return [...positions, at]
    if (whole[0] === CLIENT.describe && new Fields(whole).string() === `P${portal}`) positions.push(at)
    else if (whole[0] !== CLIENT.flush) break
  }
  return []
}

/**
 * Removes reads and their responses from a recording. A read stays if it has failed, or its portal has more rows.
 *
 * @param reads the positions in `sent` of the Query or Bind of each read that may be left out
 */
export function withoutFinishedReads(recording: Recording, reads: readonly number[]): Recording {
  if (reads.length === 0) return recording
  const { sent, received } = recording
  const { byMessage, isLost } = responsesIn(recording)
  // If the responses cannot be matched with their messages, nothing can safely be removed.
  if (isLost) return recording
  const responsesTo = (positions: readonly number[]): Buffer[] => positions.flatMap((at) => byMessage.get(at) ?? [])
  const finished = reads
    .map((start) => messagesOfRead(sent, start))
    .filter((positions) => responsesTo(positions).some(([type]) => type === SERVER.commandComplete))
    .flat()
  const [leftOut, responses] = [new Set(finished), new Set(responsesTo(finished))]
  return { sent: sent.filter((_, at) => !leftOut.has(at)), received: received.filter((whole) => !responses.has(whole)) }
}
