import { expect, it } from 'vitest'
import { shapeOf } from '../sql/shape.ts'
import { UNKNOWN } from '../sql/statements.ts'
import { lockStatementOf } from './lock-statement.ts'

const read = (sql: string) => lockStatementOf({ ...UNKNOWN, sql, shape: shapeOf(sql, () => false) })

it.each([
  ['SELECT pg_try_advisory_lock(1, 0) AS t1 /* name */;', true, false],
  ['select pg_catalog.pg_advisory_xact_lock(hashtext($1))::text as got', false, true],
  [`select 1 from pg_advisory_lock_shared(('x' || md5($1))::bit(64)::bigint)`, true, false],
  ['/* first */ select pg_advisory_unlock(cast($1 as bigint)), pg_advisory_unlock_all()', false, false],
])('recognizes %s', (sql, takesSessionLock, takesTransactionLock) => {
  expect(read(sql)).toEqual({ takesSessionLock, takesTransactionLock })
})

it.each([
  'select pg_advisory_lock(id) from jobs',
  'select pg_advisory_lock(1) from text',
  'select * from pg_advisory_lock(1), text',
  'select pg_advisory_lock((table text))',
  'select pg_advisory_lock(key_of(1))',
  'select pg_advisory_lock(cast(1 as own_domain))',
  'select pg_advisory_lock(pg_backend_pid())',
  'select own.pg_advisory_lock(1)',
  'select pg_advisory_lock(1) into text',
  'select pg_advisory_lock(1); select 1',
  `select 'pg_advisory_lock(1)'`,
])('leaves this to the session’s own connection: %s', (sql) => {
  expect(read(sql)).toBeUndefined()
})
