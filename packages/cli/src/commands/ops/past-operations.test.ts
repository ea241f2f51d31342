import { auditRecord, chainEnd, chainLine, EMPTY_CHAIN } from '@meridian/topology'
import { expect, it } from 'vitest'
import { AuditEntries } from '../audit/entries.ts'
import { pastOperations } from './past-operations.ts'

/** What the log has after a record was changed in these steps. */
function logged(key: string, ...steps: readonly object[]) {
  const entries = new AuditEntries()
  let end = EMPTY_CHAIN
  let before: Buffer | undefined
  for (const [at, step] of steps.entries()) {
    const value = Buffer.from(JSON.stringify(step))
    const origin = { stamp: `${(1000 + at).toString(16).padStart(12, '0')}0000-s1`, server: 's1', by: 'alice' }
    const record = JSON.stringify(auditRecord([{ key, before, value }], () => origin))
    const line = chainLine(end, { incarnation: '1', revision: String(at), record })
    end = chainEnd(end.count + 1, line)
    entries.add('global', line)
    before = value
  }
  return entries.chosen({ sinceMs: 0 })
}

it('a transfer and an evacuation that the store has forgotten are known from the audit log', () => {
  const transfer = {
    kind: 'transfer',
    operation: 'move-a',
    keyspace: 'k',
    rangeId: 7,
    source: 'us-east',
    target: 'eu-west',
    generation: '5',
    reason: 'test',
    note: '',
  }
  const steps = ['prepare', 'freeze', 'done'].map((phase) => ({ ...transfer, phase }))
  expect(pastOperations(logged('/journal/move-a', ...steps))).toEqual([
    {
      ...transfer,
      generation: 5n,
      phase: 'done',
      startedWallMs: 1000n,
      updatedWallMs: 1002n,
      ended: true,
      moved: 1,
      left: 0,
      requester: 'alice',
    },
  ])
  const evacuation = { operation: 'out', region: 'us-east', verb: 'evacuate', reason: 'repair', moved: 0, left: 0 }
  const changes = [
    { ...evacuation, phase: 'running' },
    { ...evacuation, phase: 'done', moved: 12, left: 1 },
  ]
  expect(pastOperations(logged('/evacuation/us-east', ...changes))).toMatchObject([
    { operation: 'out', kind: 'evacuate', source: 'us-east', target: '', phase: 'done', moved: 12, left: 1 },
  ])
})
