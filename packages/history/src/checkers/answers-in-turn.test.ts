import { expect, it } from 'vitest'
import type { HistoryEvent } from '../events/event.ts'
import { checkAnswersInTurn } from './answers-in-turn.ts'

/** Writes as `client token sent-answered`, in one shard. */
function history(...writes: readonly string[]): HistoryEvent[] {
  return writes.map((text, i) => {
    const [client = '', token = '', times = ''] = text.split(' ')
    const [t0 = 0, t = 0] = times.split('-').map(Number)
    const [index, key] = [String(i + 1), `${client}/${i}`]
    const answer = { status: 'ok', shard: '1.0', index, token, duplicate: false, code: '' } as const
    const stamp = { t, proc: client, pinc: 1, seq: i + 1, act: '' }
    const write = { kind: 'write', client, t0, keyspace: 'k', key, value: `=${i}`, session: `${client}:1.0` } as const
    return { ...stamp, ...write, sequence: index, ...answer }
  })
}

it('an owner may follow another, and requests during the change may succeed or fail', () => {
  expect(checkAnswersInTurn(history('a g2.e1 1-2', 'a g2.e1 3-9', 'b g3.e1 4-6', 'b g3.e1 7-8'))).toMatchObject({
    verdict: 'valid',
    counts: { answers: 4, changes: 1 },
  })
})

it('an answer of the old owner after an answer of the new one is found, from any clients', () => {
  expect(checkAnswersInTurn(history('a g2.e1 1-2', 'b g3.e1 4-6', 'a g2.e1 7-8'))).toMatchObject({
    verdict: 'invalid',
    why: 'shard 1.0: a:1.0/3 was answered under g2.e1, although b:1.0/2 had been answered under g3.e1',
  })
})

it('a run without a change of owner has no verdict', () => {
  expect(checkAnswersInTurn(history('a g2.e1 1-2', 'b g2.e2 4-6'))).toMatchObject({ verdict: 'unknown' })
})

it('a read that began without a route belongs to the shard that answered it', () => {
  const read = (shard: string, token: string, t: number): HistoryEvent[] => {
    const request = { proc: 'c', pinc: 1, act: '', client: 'c', cseq: `read-${t}`, value: '' }
    const call = {
      tier: 'data',
      shard: '',
      key: `k/${shard}`,
      f: 'read',
      mode: 'quorum',
      expected: '',
      op: '',
    } as const
    return [
      { ...request, ...call, kind: 'req.inv', t, seq: t },
      { ...request, kind: 'req.ok', t: t + 1, seq: t + 1, shard, idx: '1', token, duplicate: false },
    ]
  }
  const writes = history('a g2.e1 1-2', 'b g3.e1 4-6')
  const ofOthers = [...read('2.0', 'g3.e2', 10), ...read('3.0', 'g3.e1', 20)]
  expect(checkAnswersInTurn([...writes, ...ofOthers])).toMatchObject({ verdict: 'valid' })
  expect(checkAnswersInTurn([...writes, ...read('1.0', 'g2.e1', 10)])).toMatchObject({ verdict: 'invalid' })
})
