// A session logs in again whenever it needs a further connection, as when its tenant moves. A database can refuse such a
// login although the client has logged in correctly, because a new password reaches the regions at different times. An
// application does not retry after an error of class 28, so an open session never gets one.

import { SqlError, SQLSTATE } from '../wire/sql-error.ts'

/** A database refuses the credentials of a session, and waiting does not help. The session has to end. */
export class LoginRefused extends SqlError {
  /** The error for a client whose login is not complete yet. */
  readonly atLogin: SqlError

  constructor(address: string, atLogin: SqlError) {
    const why = `the session needs another connection to the database at ${address}, and cannot log in: ${atLogin.message}`
    super(SQLSTATE.ended, why, 'Connect again.')
    this.atLogin = atLogin
  }
}

/** A session has the latest password that the proxy knows, and a database has another. One of the two has yet to follow the home. */
export class PasswordsDiffer extends SqlError {
  constructor(user: string) {
    super(
      SQLSTATE.notNow,
      `the database and the proxy have different passwords for user ${JSON.stringify(user)}, because a change has not reached both yet`,
      'Try again. If this lasts, see: meridian postgres roles',
    )
  }
}
