import { NO_VERSION, subjectCodec, subjectKey } from '@meridian/topology'
import { expect, it } from 'vitest'
import { transferWorld } from '../../test/transfer-world.ts'
import { CITIES, WEST } from '../../test/world.ts'
import { planWorldOf } from './plan-request.ts'
import { planTransfer } from './transfer-plan.ts'

it('no transfer begins while the schema of its keyspace is unfinished', async () => {
  await using w = await transferWorld()
  const { store, service, view, signal } = w.first
  const subject = `schema/${CITIES}`
  const rules = {
    soakMs: 0,
    patienceMs: 0,
    failuresPerMillion: 0,
    autoRollback: false,
    oneStep: false,
    checkOnly: false,
    regions: [],
  }
  const versions = { active: NO_VERSION, next: NO_VERSION, wanted: NO_VERSION }
  const rest = {
    nodes: true,
    operation: 'r',
    waves: [],
    wave: 0,
    canary: '',
    without: [],
    attempt: 1,
    note: '',
    hints: {},
  }
  const end = async (state: string, stage: string, hints = {}) => {
    const value = subjectCodec.encode({ subject, state, stage, rules, ...versions, ...rest, hints })
    await store.txn({ guards: [], operations: [{ kind: 'put', key: subjectKey(subject), value }] }, signal)
    await service.catchUp(signal)
  }
  const copies = {
    ownerPage: () => {},
    load: () => {},
    commitFloorMs: () => {},
    standbyFacts: () => ({ hasPage: true }),
  }
  const world = planWorldOf({ globalView: view, authority: { regions: () => [] }, copies, wallMs: w.wallMs })
  const obstacles = () =>
    planTransfer(w.range(), WEST, world).obstacles.filter(({ text }) => /unfinished|schema run/.test(text))

  for (const [state, stage] of [
    ['aborted', 'active'],
    ['halted', 'contract'],
  ]) {
    await end(state, stage)
    expect(obstacles()).toMatchObject([{ blocks: true }])
    await expect(w.begin(WEST)).rejects.toMatchObject({ code: 'SCHEMA_BEHIND' })
  }
  await end('running', 'check', { run: 'true' })
  await expect(w.begin(WEST)).rejects.toThrow('`schema run` is changing')
  await end('done', 'contract', { run: 'true' })
  expect(obstacles()).toEqual([])
  await w.begin(WEST)
  expect(w.range().status).toBe('moving')
})
