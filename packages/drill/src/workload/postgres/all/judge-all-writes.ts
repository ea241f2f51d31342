import { verdictOf } from '@meridian/history/checkers'
import type { JudgedClaim, Verdict } from '@meridian/history/checkers'
import type { JudgedWorkload, LostWrite } from '../../judge-workload.ts'
import { checkClaims, checkCopies, checkLocks, checkPrepared, checkResidency } from './database-checks.ts'
import { checkErrors, checkHealed, checkSupported } from './error-checks.ts'
import { RANGES } from './lanes.ts'
import { checkNextRequests, checkRegisters, checkSearches, checkTotal } from './read-checks.ts'
import { checkCounters, checkMixed, checkUnique, checkWrites } from './write-checks.ts'
import type { WriteLedger } from './write-ledger.ts'

const CLAIMS: readonly (readonly [string, string, (ledger: WriteLedger) => Verdict])[] = [
  ['writes', 'an acknowledged write is present or listed, and a refused one is absent', checkWrites],
  ['total', 'every sum over all tenants is right', checkTotal],
  ['unique', 'at most one region wins a unique value, and 23505 means that one has', checkUnique],
  ['mixed', 'both halves of a mixed transaction are present, or the lost half is listed', checkMixed],
  ['next-request', 'the next request of any region sees a global or mixed write', checkNextRequests],
  ['search', "a search of all tenants in any region finds a tenant's new row", checkSearches],
  ['counters', 'no increment under an advisory lock is lost or doubled', checkCounters],
  ['registers', 'no read misses an acknowledged write of any region, or goes back', checkRegisters],
  ['restricted', 'no row of a restricted tenant is outside its regions', checkResidency],
  ['prepared', 'no prepared transaction is left', checkPrepared],
  ['claims', 'no claim of a unique value is surplus or missing', checkClaims],
  ['locks', 'no lock of an ended session is left', checkLocks],
  ['verify', 'postgres verify finds the copies equal', checkCopies],
  ['errors', "every SQLSTATE is in the manual's table of errors", checkErrors],
  ['supported', 'no statement that has worked gets a final error, such as 0A000', checkSupported],
  ['heals', 'every kind of write works in every region in the end', checkHealed],
]

const LEFT_OUT = 'synchronous mode refuses mixed transactions, so the workload made none'

/** The claims of `writes: all`, beside those of its transfers. */
export function judgeAllWrites(ledger: WriteLedger): JudgedWorkload {
  const { judged = [], leftOut = [] } = Object.groupBy(CLAIMS, ([claim]) =>
    ledger.plan.synchronous && claim === 'mixed' ? 'leftOut' : 'judged',
  )
  const lost = ledger.writes.flatMap((write): LostWrite[] => {
    const { id, region, range, status, t0, t } = write
    const fate = ledger.fateOf(write)
    if (status !== 'ok' || fate === 'present' || fate === 'unread') return []
    const half = write.operation === 'mixed' &&
      ledger.stored('entries', range)?.has(id) === true && { lostIn: RANGES.global }
    return [{ key: id, client: region, range, status, t0, t, declared: fate === 'listed', ...half }]
  })
  return {
    claims: judged.map(([claim, says, check]): JudgedClaim => ({
      claim,
      says,
      ...verdictOf({ check: () => check(ledger) }, ledger.history),
    })),
    notJudged: leftOut.map(([claim, says]) => ({ claim, says, why: LEFT_OUT })),
    lost,
    unread: ledger.writes.filter((write) => write.status === 'ok' && ledger.fateOf(write) === 'unread').length,
  }
}
