import { expect, test, vi } from 'vitest'
import { Transaction } from './transaction.ts'

test('a transaction ends each permit that it forgets', () => {
  const [transaction, first, second] = [new Transaction(), { end: vi.fn<() => void>() }, { end: vi.fn<() => void>() }]
  transaction.admit(first)
  transaction.admit(second)
  expect(first.end).toHaveBeenCalledOnce()
  transaction.beginAbort()
  expect(second.end).not.toHaveBeenCalled()
  transaction.finishAbort()
  expect(second.end).toHaveBeenCalledOnce()
  expect(transaction.permit).toBeUndefined()
})
