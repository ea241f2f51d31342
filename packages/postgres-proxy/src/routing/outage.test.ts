import { systemClock } from '@meridian/loop'
import { expect, it } from 'vitest'
import { awaitOwner, isOverdue } from './outage.ts'

const ago = (minutes: number): number => systemClock.nowMs() - minutes * 60_000

// The hold time is 15 minutes here, so that a slow machine changes no result.
it.each([
  { silent: 0, waited: 4, standbys: [], overdue: false, admission: undefined },
  { silent: 0, waited: 16, standbys: [], overdue: true, admission: undefined },
  { silent: 4, waited: 1, standbys: [], overdue: false, admission: 'wait' },
  { silent: 4, waited: 4, standbys: [], overdue: true, admission: 'refuse' },
  { silent: 9, waited: 9, standbys: ['us'], overdue: false, admission: undefined },
  { silent: 16, waited: 4, standbys: ['us'], overdue: true, admission: 'refuse' },
])(
  'waits only briefly for a silent database that nothing replaces: %j',
  ({ silent, waited, standbys, overdue, admission }) => {
    const session = {
      server: { address: 'us' },
      tenancy: { current: 'own' },
      upstream: { options: { holdMs: 15 * 60_000 } },
      destinations: {
        owners: [{ address: 'us' }, { address: 'eu' }],
        find: () => ({ clientAddress: 'eu' }),
        standbys: () => standbys,
        watch: () => ({ heardAtMs: ago(silent) }),
      },
    }
    expect(isOverdue(session, { state: standbys.length > 0 ? 'coming' : 'absent' }, ago(waited))).toBe(overdue)
    expect(awaitOwner(session, 'other', ago(waited))?.kind).toBe(admission)
    expect(awaitOwner(session, 'own', ago(waited))).toBeUndefined()
  },
)
