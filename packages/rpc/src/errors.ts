import { Metadata, status } from '@grpc/grpc-js'
import type { ServiceError, StatusObject } from '@grpc/grpc-js'
import type { MessageClock } from '@meridian/hlc'
import { decodeErrorDetails, encodeErrorDetails, ERROR_TABLE, errorOfStatus } from '@meridian/protocol'
import { cutText, isMeridianError, MeridianError } from '@meridian/topology'
import { failureText } from './failure-text.ts'
import { receiveStamp, stampField } from './stamped-message.ts'

const DETAILS_TRAILER = 'meridian-error-bin'
/** Errors have no message body for the stamp, so a trailer carries it. */
const STAMP_TRAILER = 'meridian-stamp-bin'
/** Longest message text sent to a peer, characters. */
const MESSAGE_CHARS_MAX = 1024

/**
 * The gRPC status for a thrown error. The text of an unexpected error stays in the log, because it may contain secrets.
 */
export function toStatus(error: unknown, hlc?: MessageClock): StatusObject {
  const metadata = new Metadata()
  if (hlc !== undefined) metadata.set(STAMP_TRAILER, stampField(hlc))
  if (!isMeridianError(error)) {
    return { code: status.INTERNAL, details: 'internal error; see the log of the server', metadata }
  }
  metadata.set(DETAILS_TRAILER, Buffer.from(encodeErrorDetails(error)))
  // grpc-js throws on half of an emoji, outside of any handler.
  return { code: ERROR_TABLE[error.code].grpc, details: cutText(error.message, MESSAGE_CHARS_MAX), metadata }
}

/**
 * The error for a failed call, by these rules in order:
 * 1. the code that the peer sent in its trailer;
 * 2. UNAVAILABLE if no connection was made or the server took no more calls, so the request surely had no effect;
 * 3. OUTCOME_UNKNOWN for a deadline, a lost connection or an abort: the request may have reached the handler;
 * 4. the code for the plain gRPC status.
 */
export function fromServiceError(error: ServiceError, address: string, hlc?: MessageClock): MeridianError {
  const stamp = error.metadata?.get(STAMP_TRAILER)[0]
  if (stamp instanceof Buffer) receiveStamp(stamp, hlc)
  const trailer = error.metadata?.get(DETAILS_TRAILER)[0]
  if (trailer instanceof Buffer) {
    const told = decodeErrorDetails(trailer, error.details)
    if (told !== undefined) return told
  }
  const text = failureText(address, error.details)
  if (error.code === status.UNAVAILABLE && neverServed(error))
    return new MeridianError('UNAVAILABLE', text, { cause: error })
  if (error.code === status.UNIMPLEMENTED) {
    const message = `${address} runs an older version that cannot do this: use the program of that version`
    return new MeridianError('VERSION_MISMATCH', message, { cause: error })
  }
  return new MeridianError(errorOfStatus(error.code), text, { cause: error })
}

/**
 * grpc-js has no code for these cases, only these texts. If a later version changes them, such calls become
 * OUTCOME_UNKNOWN, which is safe but slower.
 */
const NEVER_SERVED =
  /^No connection established|^Name resolution failed|NGHTTP2_REFUSED_STREAM|^Stream refused by server/

const neverServed = ({ details }: ServiceError): boolean => NEVER_SERVED.test(details)
