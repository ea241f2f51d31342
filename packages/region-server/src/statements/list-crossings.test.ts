import { expect, it } from 'vitest'
import { answeringServer } from '../../test/answering-server.ts'
import { listCrossings } from './list-crossings.ts'

const crossing = (text, outcome, totalMs, calls = 1) => ({ text, outcome, totalMs, calls, agoMs: 0, remedies: [] })

it('lists refusals first, although they take no time, so that the limit cannot hide them', async () => {
  const slow = Array.from({ length: 1000 }, (_, n) => crossing(`slow ${n}`, n % 2 ? 'forwarded' : 'probed', n + 1))
  const statements = [...slow, crossing('rare', 'refused', 0), crossing('frequent', 'refused', 0, 2)]
  const { server, signal } = answeringServer({
    ReadUsage: { statements: { statements: [], crossings: { statements } } },
  })
  const listed = await listCrossings(server, { keyspace: 'shop', sinceMs: 0 }, signal)
  expect(listed.statements).toHaveLength(1000)
  // Each of the two regions has reported them.
  expect(listed.statements.slice(0, 6).map(({ text }) => text)).toEqual(
    ['frequent', 'rare', 'slow 999'].flatMap((text) => [text, text]),
  )
})
