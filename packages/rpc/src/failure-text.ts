import { formatMs } from '@meridian/topology'

/** What grpc-js and Node say when the other side is down or cut off, and what a person is told. The first match counts. */
const CAUSES: readonly (readonly [RegExp, string])[] = [
  [/ECONNREFUSED/, 'nothing listens there'],
  [/EHOSTUNREACH|ENETUNREACH/, 'there is no route to it'],
  [/^Name resolution failed|ENOTFOUND|EAI_AGAIN/, 'its name cannot be resolved'],
  [/ETIMEDOUT|no TLS handshake within/, 'the attempt to connect timed out'],
  [/before secure TLS connection was established/, 'it closed the connection at once'],
  [/ECONNRESET|EPIPE|socket hang up|^Connection dropped/, 'the connection broke'],
]

/** A refused certificate is no outage, and its text is what a person needs. */
const OF_CERTIFICATE = /certificate|alert/i

/** The message for a call that got no answer from the other process. The cause of the error keeps the original. */
export function failureText(address: string, details: string): string {
  const seconds = /^Deadline exceeded after ([\d.]+)s/.exec(details)?.[1]
  if (seconds !== undefined) return `${address} did not answer within ${formatMs(Number(seconds) * 1000)}`
  const cause = OF_CERTIFICATE.test(details) ? undefined : CAUSES.find(([pattern]) => pattern.test(details))?.[1]
  // grpc-js appends an empty note to some details.
  return cause === undefined
    ? `${address}: ${details.replace(/ Resolution note: $/, '')}`
    : `${address} does not answer: ${cause}`
}
