import { expect, it } from 'vitest'
import { refuse } from './outcomes.ts'
import { orPartialCopy } from './partial-copy.ts'
import { refusal } from './reasons.ts'

// The usual situations are in `tests/int/postgres/routing-cases/separated-copies.txt`.

const [NONE, TENANT] = [new Set(), new Set(['tenant'])]
const READ = { reach: 'pinned', touches: TENANT, writes: NONE, locks: NONE, perDatabase: [] }
const ELSEWHERE = { key: 'of eu' }

function routeOf({ name = 'no-complete-copy', holders = { values: 'current' }, isOverdue = false, ...more }) {
  const facts = {
    session: { ...more.session },
    transaction: { isAnswered: true, hops: 0, ...more.transaction },
    statement: { isAtomic: true, isOverdue: () => isOverdue, ...more.statement },
    answers: { holderOf: (_, extent = 'values') => holders[extent] },
  }
  const values = { database: '', cause: '', remedy: '', use: '' }
  const at = { analysis: { ...READ, ...more.analysis }, facts, owner: more.owner ?? 'unknown' }
  const { reason, reliesOnProbes } = orPartialCopy(at, refuse(refusal(name, values)))
  return reliesOnProbes === undefined ? reason : `${reason} by ${reliesOnProbes} probes`
}

it.each<[object, string]>([
  [{}, 'tenant-copies'],
  [{ name: 'read-after-write' }, 'tenant-copies'],
  [{ name: 'read-tied-to-region' }, 'tenant-copies'],
  [{ name: 'owns-not-forwarded' }, 'owns-not-forwarded'],
  [{ holders: {} }, 'no-complete-copy'],
  [{ holders: { remote: 'current' } }, 'tenant-copies by remote probes'],
  [{ holders: { values: 'unproven' } }, 'tenant-copies'],
  [{ holders: { values: 'unproven' }, isOverdue: true }, 'copy-is-late'],
  [{ holders: { values: ELSEWHERE } }, 'needs-tenant-copies'],
  [{ holders: { values: ELSEWHERE }, transaction: { hasLocked: true } }, 'no-complete-copy'],
  [{ holders: { values: ELSEWHERE }, transaction: { mayHaveWritten: true } }, 'no-complete-copy'],
  [{ holders: { values: ELSEWHERE }, transaction: { hops: 3 } }, 'no-complete-copy'],
  [{ holders: {}, owner: 'missing' }, 'no-complete-copy'],
  [{ holders: {}, owner: 'missing', transaction: { isAway: true } }, 'needs-tenant-copies'],
  [{ holders: {}, owner: 'missing', transaction: { isAway: true, hops: 1 } }, 'no-complete-copy'],
  [{ holders: {}, owner: 'missing', transaction: { isAway: true, hasLocked: true } }, 'no-complete-copy'],
  [{ session: { keepsSnapshot: true } }, 'no-complete-copy'],
  [{ session: { isSerializable: true } }, 'no-complete-copy'],
  [{ transaction: { hasFailed: true } }, 'no-complete-copy'],
  [{ statement: { isAtomic: false } }, 'no-complete-copy'],
  [{ analysis: { writes: new Set(['global']) } }, 'no-complete-copy'],
  [{ analysis: { locks: TENANT } }, 'no-complete-copy'],
  [{ analysis: { unproven: 'calls run()' } }, 'no-complete-copy'],
  [{ analysis: { opensCursor: 'plain' } }, 'no-complete-copy'],
  [{ analysis: { targetPins: [] } }, 'no-complete-copy'],
])('a refused read with %j gets %s', (situation, expected) => {
  expect(routeOf(situation)).toBe(expected)
})
