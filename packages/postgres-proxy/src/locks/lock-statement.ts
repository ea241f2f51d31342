// Recognizes a lock statement, such as `SELECT pg_advisory_lock($1)`. The proxy can run it on another connection than the
// client's, in the one database where all regions share their advisory locks.

import { lockStatementIn } from '@meridian/postgres/statements'
import type { LockStatement } from '@meridian/postgres/statements'
import { FIRST_USER_OID } from '../oids/type-lists.ts'
import type { Statement } from '../sql/statements.ts'

/**
 * Returns which locks a statement takes, or undefined unless it is one SELECT that only takes or releases advisory locks.
 * Another database can run such a statement, unless a parameter has a user-defined type, whose OID differs there.
 */
export function lockStatementOf({ sql = '', shape, types }: Statement): LockStatement | undefined {
  // An atomic text is a single query or data change. Below, `>>> 0` makes an OID unsigned, because it was read as an Int32.
  const lock = shape.isAtomic ? lockStatementIn(sql) : undefined
  return lock !== undefined && types.every((oid) => oid >>> 0 < FIRST_USER_OID) ? lock : undefined
}
