import { expect, it } from 'vitest'
import { membersFrom, witnessText } from './print-voters.ts'

const voter = (name: string, more = {}) => ({ name, peerUrl: `https://${name}:1`, hasVote: true, works: true, ...more })

it.each([
  [voter('w'), [], [], ['w has no servers, and votes in the global tier']],
  [voter('w', { works: false }), ['w'], [], ['w has no servers, and its etcd is down']],
  [voter('w', { hasVote: false }), [], [], ['w has no servers, and no vote in the global tier yet']],
  [voter('w', { name: '', hasVote: false, works: false }), [], ['https://w:1'], []],
  [voter('w', { name: '', works: false }), ['https://w:1'], [], []],
  [voter('eu', { hasVote: false, works: false }), ['eu'], [], []],
])('tells a witness, a joining member and a dead one apart, case %#', (member, down, joining, texts) => {
  const found = membersFrom({ global: [voter('us'), member], regional: [voter('us-h1')] }, ['us', 'eu'])
  expect([found.membersDown, found.membersJoining, found.witnesses?.map(witnessText)]).toEqual([down, joining, texts])
})

it('takes no region for a witness if the regions are not known', () => {
  expect(membersFrom({ global: [voter('us')] }, []).witnesses).toBeUndefined()
})
