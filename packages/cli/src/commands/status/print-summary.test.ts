import { expect, it } from 'vitest'
import { plain } from '../../print/paint.ts'
import { summaryLine } from './print-summary.ts'

const status = { global: { error: '' }, regional: { error: '' }, failingDuties: [], unreadable: [] }
const told = (more) => ({
  regions: [{ region: 'eu', answer: { ok: true, status, health: { impaired: [] }, membersDown: [], ...more } }],
})

it.each([
  [{}, 'All is well in 1 region. For past losses, see: meridian quarantine list'],
  [told({ ok: false }), 'Needs attention: no answer from eu. Writes may have stopped there: meridian outage list'],
  [told({ health: { impaired: ['a copy has stopped'] } }), 'Needs attention: problems in eu.'],
  [told({ status: { ...status, global: undefined } }), 'Needs attention: problems in eu.'],
  [told({ status: { ...status, takeoverPause: {} } }), 'Needs attention: takeovers are paused.'],
  [
    told({ status: { ...status, refused: { statements: [{}] } } }),
    'Needs attention: statements are being refused in eu.',
  ],
  [
    told({ status: { ...status, resilience: { singlePoints: [], away: [{ from: 'us' }] } } }),
    'Needs attention: tenants of us are away.',
  ],
  [
    told({ status: { ...status, resilience: { singlePoints: [{ kind: 'supervisor' }], away: [] } } }),
    'Needs attention: "meridian region up" does not run in eu.',
  ],
  [told({ membersDown: ['eu-2'] }), 'Needs attention: etcd is down at eu-2.'],
  [
    told({ membersJoining: ['https://w:1'] }),
    'A machine is joining: the etcd member at https://w:1 has not started yet. If this lasts, run "meridian join" there again.',
  ],
  [told({ membersDown: undefined }), 'Not known: a server has answered only in part.'],
  [{ waiting: [{ region: 'us' }] }, 'Needs attention: ranges of us wait for a failover.'],
  [{ halts: ['shop'] }, 'Needs attention: a rollout has halted.'],
  [{ lockedOut: ['shop in us'] }, 'Needs attention: a database has no connection left for its agent.'],
  [
    { ...told({ health: { impaired: ['it is down'] } }), databases: [{ kind: 'database-down', region: 'eu' }] },
    'Needs attention: PostgreSQL is down in eu.',
  ],
  [{ databases: [{ kind: 'database-promoted', region: 'eu' }] }, 'Needs attention: PostgreSQL was promoted in eu.'],
  [told({ health: undefined }), 'Not known: a server has answered only in part.'],
  [{ halts: undefined }, 'Not known: a server has answered only in part.'],
])('the first line of status, case %#', (more, expected) => {
  const world = { ...told({}), operations: [], backups: [], halts: [], ...more }
  expect(summaryLine(world, 0, { width: 80, paint: plain })).toBe(expected)
})
