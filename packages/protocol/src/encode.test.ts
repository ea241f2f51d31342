import { expect, it } from 'vitest'
import { encoded } from './encode.ts'
import { GetLoadRequest, RenewNodeRequest } from './generated.ts'

it('a message is not changed by the next one, nor by one that could not be encoded', () => {
  const message = { nodeId: 'a', nodeEpoch: 1n, appliedRevision: 2n, ranges: [] }
  const first = encoded(RenewNodeRequest, message)
  encoded(GetLoadRequest, { largeShardIds: ['1.0'] })
  expect(() => encoded(RenewNodeRequest, { ...message, appliedRevision: -1n })).toThrow('too large')
  expect(RenewNodeRequest.decode(first)).toEqual(message)
  expect([...encoded(RenewNodeRequest, message, Uint8Array.of(7))]).toEqual([...first, 7])
})
