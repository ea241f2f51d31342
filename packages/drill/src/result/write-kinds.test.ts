import { expect, it } from 'vitest'
import { LOSS, sampleHistory } from '../../test/sample-history.ts'
import { ns, sampleWrites } from '../../test/sample-writes.ts'
import type { SampleOperation } from '../../test/sample-writes.ts'
import { judgeDrill } from './judge-drill.ts'
import { reportPage } from './page/report-page.ts'
import { writeKindLines } from './write-kind-lines.ts'
import { writeKindsOf } from './write-kinds.ts'

const insert = (at: number, more: Partial<SampleOperation> = {}): SampleOperation => ({
  operation: 'routed-insert',
  region: 'us',
  range: 'us',
  at,
  ...more,
})
const kinds = writeKindsOf(
  sampleWrites({
    operations: [
      insert(1),
      insert(10, { status: 'failed', code: '57P03', took: 2 }),
      insert(12.5, { status: 'failed', code: '57P03' }),
      insert(13, { took: 0.5, listed: ['entries'] }),
      insert(30, { present: [] }),
      insert(20, { range: 'eu', status: 'unknown', took: 5 }),
      insert(51, { took: 20 }),
    ],
    more: [
      [
        60,
        {
          kind: 'drill.fault',
          fault: 'kill',
          says: '',
          t0: ns(50),
          on: ns(50),
          region: 'us',
          whole: true,
          hit: [],
          note: '',
        },
      ],
    ],
  }),
)

it('tells the pauses, the errors and the balance of each kind of write in each region', () => {
  expect(kinds.find(({ kind }) => kind === 'routed-insert')).toEqual({
    kind: 'routed-insert',
    region: 'us',
    acknowledged: 4,
    present: 2,
    listed: 1,
    missing: 1,
    unread: 0,
    errors: { '57P03': 2, none: 1 },
    pause: { fromMs: 10_000, toMs: 13_500, ms: 3500, open: false },
    distantPause: { fromMs: 20_000, toMs: 25_000, ms: 5000, open: true },
    excusedPause: { fromMs: 51_000, toMs: 71_000, ms: 20_000, open: false },
  })
  expect(kinds.find(({ kind }) => kind === 'transfer')).toMatchObject({ acknowledged: 1, present: 1 })
})

it('counts a lost race as an answer', () => {
  const loser = kinds.find(({ kind, region }) => kind === 'unique' && region === 'eu')
  expect(loser).toMatchObject({ acknowledged: 0, errors: { 23505: 1 }, pause: { ms: 100, open: false } })
})

it('shows a missing write in the terminal and on the page', () => {
  const text = writeKindLines(kinds, { width: 120, paint: (_, plain) => plain }).join('\n')
  expect(text).toMatch(/routed-insert +us +3.5 s +over 5 s +4 = 2 \+ 1 \+ 1 missing +57P03 ×2, none ×1/)
  expect(reportPage({ ...judgeDrill(sampleHistory(LOSS)), writeKinds: kinds })).toContain('✗ 4 = 2 + 1 + 1 missing')
})
