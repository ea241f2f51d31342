// The errors of the proxy. A `SqlError` has a SQLSTATE, and can be sent to a client as an ErrorResponse. A refusal is one of
// Meridian's named reasons not to run a statement, which `@meridian/postgres/routing` defines with their texts.

import type { Refusal } from '@meridian/postgres/routing'

/** The SQLSTATE codes of the proxy's own errors. */
export const SQLSTATE = {
  warning: '01000',
  notSupported: '0A000',
  connectionFailure: '08006',
  outcomeUnknown: '08007',
  protocolViolation: '08P01',
  invalidValue: '22023',
  inTransaction: '25001',
  inFailedTransaction: '25P02',
  loginRefused: '28000',
  wrongPassword: '28P01',
  unknownDatabase: '3D000',
  tryAgain: '40001',
  deadlock: '40P01',
  tooManyConnections: '53300',
  limitExceeded: '54000',
  canceled: '57014',
  ended: '57P01',
  notNow: '57P03',
  internal: 'XX000',
} as const

/** An ErrorResponse: one that a database sent, or one with which the proxy fails a statement or ends a session. */
export class SqlError extends Error {
  readonly code: string
  readonly hint: string | undefined
  /** The stable name of a refusal, which the client gets in the error's detail. */
  readonly reason: string | undefined

  constructor(code: string, message: string, hint?: string, reason?: string) {
    super(message)
    this.name = 'SqlError'
    this.code = code
    this.hint = hint
    this.reason = reason
  }
}

/** Returns the error that a client gets for a refusal. */
export const refusalError = ({ name, code, message, hint }: Refusal): SqlError =>
  new SqlError(code, message, hint, name)

/**
 * A connection has closed, or has not answered in time. It is no SqlError, because the other side has refused nothing and
 * another attempt may work. A client whose session it ends gets 08006.
 */
export class ConnectionLost extends Error {
  constructor(cause?: unknown) {
    super(cause instanceof Error ? cause.message : 'the connection was closed', { cause })
    this.name = 'ConnectionLost'
  }
}

export const violation = (what: string): SqlError => new SqlError(SQLSTATE.protocolViolation, what)

/** A handler for `catch` that ignores an error that the database has sent, and rethrows any other, such as a lost connection. */
export function unlessRefused(error: unknown): void {
  if (!(error instanceof SqlError)) throw error
}
