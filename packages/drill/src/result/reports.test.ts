import { expect, test } from 'vitest'
import { compareDrills } from './compare-drills.ts'
import { judgeDrill } from './judge-drill.ts'
import { junitXml } from './junit.ts'
import { reportPage } from './page/report-page.ts'
import { resultLines } from './result-lines.ts'
import { LOSS, sampleHistory } from '../../test/sample-history.ts'
import type { Sample } from '../../test/sample-history.ts'

const judged = (more: Partial<Sample> = {}) => judgeDrill(sampleHistory({ ...LOSS, ...more }))
const layout = { width: 80, paint: (_: unknown, text: string) => text }

test('the terminal gets the measures, the signs, the phases and the verdict', () => {
  const lines = resultLines(judged({ faults: [[5, 20, { whole: true, lag: { writes: 4, ms: 90 } }]] }), layout)
  expect(lines.filter(({ length }) => length > layout.width)).toEqual([])
  const text = lines.join(' ')
  expect(text).toMatch(/\(RTO\) +10 s +at most 15 s +at least 9.4 s +met/)
  expect(text).toContain('the region eu became silent')
  expect(text).toContain('would have cost 4 writes, or 90 ms of lag')
  expect(text).toContain('detect 3 s, confirm 6 s, commit 400 ms, open 400 ms, first write 220 ms')
  expect(text).toMatch(/PASSED: sample in eu. Writes paused for at most 10 s, and no acknowledged write was lost.$/)
})

test("a user's text stays text in every report", () => {
  const text = `<b x="'">&amp;]]>\u001b[2J\u0000\u202e\ud800\n`
  const result = judged({
    text,
    outcome: 'failed',
    seen: [
      [6, 'leader', 'eu', text],
      [7, 'health', 'eu', text],
    ],
  })
  const [page, xml, lines] = [reportPage(result), junitXml(result), resultLines(result, layout)]
  for (const report of [page, xml]) {
    expect(report).toContain(String.raw`&lt;b x=&quot;&#39;&quot;&gt;&amp;amp;]]&gt;\u{1b}[2J\u{0}\u{202e}\u{d800}`)
    expect(report).not.toContain('<b x')
  }
  for (const line of [...page.split('\n'), ...xml.split('\n'), ...lines]) expect(line).not.toMatch(/\p{C}/u)
})

test('the page loads nothing, and lists undeclared losses first, up to a bound', () => {
  const fate: Sample['fate'] = ({ range, at }) =>
    range !== 'eu' || at > 4.5 ? undefined : at === 4.5 ? 'lost' : 'declared'
  const page = reportPage(judged({ fate }))
  expect(page).not.toMatch(/<script|<link|src=|href=|https?:|NaN|undefined/)
  expect(page.match(/not listed|>listed|\d+ more are in report.json/g)).toEqual([
    ...Array.from({ length: 3 }, () => 'not listed'),
    ...Array.from({ length: 17 }, () => '>listed'),
    '10 more are in report.json',
  ])
})

test('a drill that ended before its workload began has a page', () => {
  const page = reportPage(judgeDrill(sampleHistory(LOSS).slice(0, 2)))
  expect(page).toContain('Stopped')
  expect(page).not.toMatch(/NaN|undefined|Every acknowledged write was found/)
})

test.each<[string, Partial<Sample>, failures: number, errors: number]>([
  ['passed', {}, 0, 0],
  ['failed', { objectives: { recoveryTime: '5s' } }, 2, 0],
  ['void', { seen: [], fate: () => undefined }, 0, 2],
  ['stopped', { outcome: 'stopped' }, 0, 1],
])(
  'JUnit counts the cases of a drill that is %s, and is green only if it passed',
  (verdict, more, failures, errors) => {
    const xml = junitXml(judged(more))
    const count = (tag: string): number => xml.split(`<${tag} `).length - 1
    expect(xml).toContain(`name="verdict" value="${verdict}"`)
    expect([count('failure'), count('error')]).toEqual([failures, errors])
    expect(xml).toContain(
      `tests="${count('testcase')}" failures="${failures}" errors="${errors}" skipped="${count('skipped')}"`,
    )
  },
)

/** The sample as the workload on PostgreSQL records it. `read` are the ranges whose tenants were read in the end. */
function onPostgres(read: readonly string[] | 'only probes', more: Partial<Sample> = {}) {
  const sample = sampleHistory({ ...LOSS, ...more })
  const t = sample.at(-1)?.t ?? 0
  const history = sample.flatMap((event) => {
    if (event.kind === 'drill.workload') return { ...event, probes: read === 'only probes' }
    if (event.kind !== 'write') return event
    return { ...event, kind: 'txn', tenant: event.key.slice(0, 3), id: event.key }
  })
  const idsOf = (tenant: string) =>
    history.flatMap((event) => (event.tenant === tenant && event.status === 'ok' ? event.id : []))
  const stored = (read === 'only probes' ? [] : read).map((range) => {
    const tenant = `${range}/`
    return { kind: 'txn.stored', t0: t, t, tenant, ids: idsOf(tenant), sum: 1, expectedSum: 1 }
  })
  return judgeDrill([...history, ...stored])
}

test('a workload that only asks the fence is never said to have written', () => {
  const result = onPostgres('only probes')
  const [page, lines] = [reportPage(result), resultLines(result, layout).join(' ')]
  expect(page).toMatch(new RegExp(`had ${result.writes.acknowledged} probes acknowledged.* No row was written`))
  expect(lines).toMatch(/failed probes +0 .*No row was written/)
  for (const report of [page, lines, junitXml(result)])
    expect(report).not.toMatch(/\d writes|acknowledged writes|writes acknowledged|[fF]ailed writes|quarantine lists 0/)
  expect(compareDrills(onPostgres(['us', 'eu', 'ap']), result).unlike).toEqual(['the writes: one kind and only probes'])
})

test('the losses of an outage say nothing about those of a promotion', () => {
  const { objectives } = onPostgres('only probes', { steps: [...LOSS.steps, [{ promote: { lose: '1s' } }, 40]] })
  expect(objectives).toContainEqual(expect.objectContaining({ name: 'lostTransactions', status: 'unknown' }))
})

test('what was not read is not reported as right', () => {
  const [whole, partial] = [onPostgres(['us', 'eu', 'ap']), onPostgres(['us', 'ap'])]
  const sums = ({ claims }: typeof whole) => claims.find(({ claim }) => claim === 'sums')?.verdict
  expect([whole.unread, sums(whole), sums(partial)]).toEqual([0, 'valid', 'unknown'])
  expect(reportPage(partial)).toMatch(/Not known: the stored data of [1-9]\d* acknowledged writes was not read/)
})
