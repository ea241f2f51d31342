import { expect, it } from 'vitest'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { hold } from './hold.ts'

it('names the last refusal, although a later attempt has only timed out', async () => {
  const destinations = { find: () => ({ clientAddress: 'db:5432' }), changed: async () => {} }
  const errors = [new SqlError(SQLSTATE.notNow, 'the passwords differ')]
  const attempt = (_, step) => {
    const refusal = errors.pop()
    if (refusal) return Promise.reject(refusal)
    return step((limit) => new Promise((_, reject) => limit.addEventListener('abort', () => reject(limit.reason))))
  }
  const held = hold({ destinations, holdMs: 30 }, undefined, new AbortController().signal, attempt)
  await expect(held).rejects.toThrow('db:5432: the passwords differ')
})
