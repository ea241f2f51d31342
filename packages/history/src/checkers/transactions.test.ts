import { describe, expect, it } from 'vitest'
import type { HistoryEntry, HistoryEvent } from '../events/event.ts'
import { formatEvent, parseHistory } from '../events/history-text.ts'
import { Recorder } from '../events/recorder.ts'
import { checkFenced, checkLostList, checkSums, checkTakenOver, checkTransfers, checkVerified } from './transactions.ts'

/** Makes the event of a time. What takes time began just after the event before it. */
type Step = (t0: number) => HistoryEntry
type Status = 'ok' | 'failed' | 'unknown'
type Case = readonly [verdict: string, why: string, steps: readonly Step[]]

const txn =
  (id: string, status: Status = 'ok', tenant = 'ID'): Step =>
  (t0) => ({ kind: 'txn', client: 'c', t0, tenant, id, status, error: '' })
const stored =
  (ids: readonly string[], sum = 7, tenant = 'ID'): Step =>
  (t0) => ({ kind: 'txn.stored', t0, tenant, ids, sum, expectedSum: 7 })
const listed =
  (ids: readonly string[], complete = true): Step =>
  () => ({ kind: 'txn.listed', ids, complete })
const direct =
  (status: Status): Step =>
  () => ({ kind: 'txn.direct', region: 'ap', tenant: 'ID', status, error: 'closed' })
const verified =
  (different: readonly string[], rows = 5): Step =>
  () => ({ kind: 'txn.verified', changed: 'IE 1', rows, different })
const moved: Step = (t0) => ({ kind: 'txn.owner', t0, tenant: 'ID', how: 'transfer', from: 'us', to: 'ap' })
const taken: Step = (t0) => ({ kind: 'txn.owner', t0, tenant: 'ID', how: 'takeover', from: 'ap', to: 'eu' })
const kill: Step = () => ({ kind: 'fault', fault: 'kill', target: 'ap' })
const restart: Step = () => ({ kind: 'fault', fault: 'restart', target: 'ap' })
const [a, b] = [txn('a'), txn('b')]

function historyOf(steps: readonly Step[]): HistoryEvent[] {
  const recorder = new Recorder(() => 0)
  for (const [at, step] of steps.entries()) recorder.record(step(10 * at + 1), 10 * at + 9)
  return parseHistory(recorder.events.map(formatEvent).join(''))
}

const TABLES: readonly { readonly check: typeof checkSums; readonly cases: readonly Case[] }[] = [
  {
    check: checkTransfers,
    cases: [
      ['valid', 'have all 2', [a, moved, b, stored(['a', 'b'])]],
      ['valid', 'have all 2', [a, txn('x', 'unknown'), txn('y', 'failed'), moved, b, stored(['a', 'b'])]],
      ['valid', 'have all 2', [a, moved, b, stored(['a', 'b']), txn('c'), kill, taken, stored(['a', 'b'])]],
      ['invalid', 'a was acknowledged, but ap lacks it', [a, moved, b, stored(['b'])]],
      ['invalid', 'a was acknowledged', [a, stored(['a']), moved, b, stored(['b']), listed(['a'])]],
      ['unknown', 'no tenant was moved', [a, taken, b, stored(['a', 'b'])]],
      ['unknown', 'not read after its move', [a, stored(['a']), moved, b]],
      ['unknown', 'before and after', [moved, b, stored(['b'])]],
      ['unknown', 'before and after', [a, moved, txn('b', 'ok', 'IE'), stored(['a'])]],
    ],
  },
  {
    check: checkTakenOver,
    cases: [
      ['valid', 'acknowledged 1', [a, kill, txn('x', 'failed'), taken, b, restart, txn('c')]],
      ['invalid', 'no region took over from ap', [a, kill, txn('x', 'failed')]],
      ['invalid', 'no region took over from ap', [a, kill, restart, taken, b]],
      ['invalid', 'none of 1', [a, kill, taken, txn('x', 'failed'), txn('y', 'ok', 'IE'), restart, b]],
      ['unknown', 'sent nothing', [a, kill, taken]],
      ['unknown', 'no region was killed', [a, moved, b]],
    ],
  },
  {
    check: checkLostList,
    cases: [
      [
        'valid',
        'all 1 acknowledged transactions that the new owner lacks, and no other',
        [a, b, listed(['b']), stored(['a'])],
      ],
      ['valid', 'and 1 that committed without an answer', [a, txn('x', 'unknown'), listed(['a', 'x']), stored([])]],
      ['valid', 'and no other', [a, txn('x', 'unknown'), listed(['a']), stored([])]],
      ['valid', 'all 1', [a, stored(['a']), listed([], false), listed(['a']), stored([])]],
      ['invalid', 'b was acknowledged and is lost', [a, b, listed(['a']), stored([])]],
      ['invalid', 'a was acknowledged and is lost', [a, listed([]), stored([])]],
      ['invalid', 'y was acknowledged', [a, txn('y', 'ok', 'IE'), listed(['a']), stored([]), stored([], 7, 'IE')]],
      ['invalid', 'its owner has it', [a, b, listed(['a', 'b']), stored(['a'])]],
      ['invalid', 'listed twice', [a, listed(['a', 'a']), stored([])]],
      ['invalid', 'no client sent it', [a, listed(['a', 'entry unlisted']), stored([])]],
      ['invalid', 'it was refused', [a, txn('x', 'failed'), listed(['a', 'x']), stored([])]],
      ['unknown', 'no acknowledged transaction was lost', [a, listed([]), stored(['a'])]],
      ['unknown', 'no complete list', [a, listed(['a'], false), stored([])]],
      ['unknown', 'not read after', [a, listed(['a'])]],
      ['unknown', 'not read after', [a, stored([]), b, listed(['a'])]],
    ],
  },
  {
    check: checkSums,
    cases: [
      ['valid', 'after 2 transactions', [a, txn('x', 'unknown'), txn('y', 'failed'), stored(['a', 'x'])]],
      ['invalid', 'is 8 instead of 7', [a, stored(['a'], 8), stored(['a'])]],
      ['invalid', 'x was refused, but is stored', [txn('x', 'failed'), stored(['x'])]],
      ['unknown', 'no transaction was read back', [stored([])]],
    ],
  },
  {
    check: checkFenced,
    cases: [
      ['valid', '2 direct', [direct('failed'), direct('failed')]],
      ['invalid', 'ap committed', [direct('failed'), direct('ok')]],
      ['unknown', 'no answer of its fence', [direct('failed'), direct('unknown')]],
    ],
  },
  {
    check: checkVerified,
    cases: [
      ['valid', '5 rows', [verified(['IE 1'])]],
      ['invalid', 'IE 2 differs', [verified(['IE 1', 'IE 2'])]],
      ['invalid', 'not found', [verified([])]],
      ['unknown', 'no rows were compared', [verified([], 0)]],
    ],
  },
]

describe.each(TABLES)('$check.name', ({ check, cases }) => {
  it.each(cases)('is %s: %s', (verdict, why, steps) => {
    expect(check(historyOf(steps))).toMatchObject({ verdict, why: expect.stringContaining(why) })
  })

  it('is unknown if nothing was recorded', () => {
    expect(check([]).verdict).toBe('unknown')
  })
})
