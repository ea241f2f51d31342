import { STAMP_KEY } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { SharedCommits } from './shared-commits.ts'

it('after a refusal by the stamp, sends only those steps alone that it would let pass', async () => {
  const txn = vi.fn(async () => ({ committed: false, records: [{ key: STAMP_KEY, value: Uint8Array.of(17) }] }))
  const commits = new SharedCommits({ txn }).because('')
  const steps = Array.from({ length: 20 }, (_, at) => ({
    guards: [{ kind: 'value-below', key: STAMP_KEY, bound: Uint8Array.of(at) }],
    operations: [{ kind: 'delete', key: `/${at}` }],
  }))
  await Promise.all(steps.map((step) => commits.txn(step)))
  expect(txn.mock.calls.slice(1).map(([sent]) => sent)).toEqual(steps.slice(18))
})
