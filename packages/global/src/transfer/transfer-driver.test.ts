import { drainKey, EMPTY_KEY, operationId } from '@meridian/topology'
import { describe, expect, it, vi } from 'vitest'
import { TRANSFER_TIMING } from './transfer-state.ts'
import { SOUTH, transferWorld } from '../../test/transfer-world.ts'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from '../../test/world.ts'

const phases = (w: Awaited<ReturnType<typeof transferWorld>>): string[] => {
  const seen: string[] = []
  w.first.view.subscribe(() => {
    const entry = w.first.view.journal.get(operationId('move-1'))
    if (entry !== undefined && seen.at(-1) !== entry.phase) seen.push(entry.phase)
  })
  return seen
}

describe('a planned transfer', () => {
  it('loses no write, never has two owners that serve, and costs four commits at G', async () => {
    await using w = await transferWorld()
    await w.serve('a')
    await w.pass(500)
    const seen = phases(w)
    await w.begin(WEST)
    expect(w.range()).toMatchObject({ status: 'moving', owner: EAST, generation: 1n, operation: 'move-1' })
    await w.pass(3000)
    expect(seen).toEqual(['prepare', 'follow', 'freeze', 'clean', 'done'])
    expect(w.range()).toMatchObject({ status: 'active', owner: WEST, generation: 2n, standbys: [EAST] })
    expect(w.entry()).toMatchObject({ phase: 'done', note: 'moved', opSeq: 5, source: EAST, target: WEST })
    expect(w.rig.violations).toEqual([])
    expect(w.rig.rigPage(EAST)).toMatchObject({ role: 'standby', generation: 2n })
    expect([...w.rig.acknowledged.values()].every((index) => index > 200)).toBe(true)
  })

  it('makes the target a standby first if it is none yet', async () => {
    await using w = await transferWorld()
    await w.serve('a')
    await w.pass(500)
    await w.begin(SOUTH)
    await w.pass(3000)
    expect(w.range()).toMatchObject({ owner: SOUTH, standbys: [WEST, EAST] })
    expect(w.rig.violations).toEqual([])
  })

  it('refuses writes only for a few round trips', async () => {
    await using w = await transferWorld()
    await w.serve('a')
    await w.pass(500)
    await w.begin(WEST)
    let frozenMs = 0
    for (let i = 0; i < 600; i += 1) {
      await w.pass(5)
      const page = w.rig.rigPage(EAST)
      if (page?.leadersFrozenFor !== undefined && w.rig.rigPage(WEST)?.led !== true) frozenMs += 5
    }
    expect(w.range().owner).toBe(WEST)
    expect(frozenMs).toBeGreaterThan(0)
    expect(frozenMs).toBeLessThan(200)
  })

  it('continues on the next elected server', async () => {
    await using w = await transferWorld()
    const first = await w.serve('a')
    await w.serve('b')
    w.rig.stuck.add(WEST)
    await w.pass(2000)
    await w.begin(WEST)
    await w.pass(1000)
    expect(w.entry().phase).toBe('follow')
    await first.stop()
    w.rig.stuck.delete(WEST)
    await w.pass(10_000)
    expect(w.range()).toMatchObject({ owner: WEST, generation: 2n })
    expect(w.rig.violations).toEqual([])
  })

  it('is not started again by a repeated request', async () => {
    await using w = await transferWorld()
    await w.serve('a')
    await w.pass(500)
    await w.begin(WEST)
    await w.pass(3000)
    expect(await w.begin(WEST)).toMatchObject({ phase: 'done' })
    expect(w.range()).toMatchObject({ owner: WEST, generation: 2n })
  })
})

describe('a server that is not elected', () => {
  /** The elected server freezes the range, and then ends. */
  async function frozenWorld() {
    const w = await transferWorld()
    const elected = await w.serve('a')
    await w.pass(500)
    await w.begin(WEST)
    while (w.entry().phase !== 'freeze') await w.pass(5)
    await elected.stop()
    return w
  }

  it.each([
    [EAST, 'clean'],
    [WEST, 'clean'],
    [SOUTH, 'freeze'],
  ])(
    'commits a frozen transfer out of its region or into it, and no other: in %s it ends at %s',
    async (region, phase) => {
      await using w = await frozenWorld()
      w.commitFrom(region)
      await w.pass(1000)
      expect(w.entry().phase).toBe(phase)
      expect(w.rig.violations).toEqual([])
    },
  )

  it('makes an abort that it overtakes say that the transfer is committed', async () => {
    await using w = await frozenWorld()
    await using other = await openGlobalServer(w.cluster, 'b', undefined, { clock: w.clock })
    const { store, signal } = w.first
    const txn = store.txn.bind(store)
    const committed = Promise.withResolvers<void>()
    vi.spyOn(store, 'txn').mockImplementation((...args) => committed.promise.then(() => txn(...args)))
    const refused = w.transfers.abort(operationId('move-1'), 'too slow', signal).catch((error: unknown) => error)
    await w.pass(10)
    w.commitFrom(EAST, other)
    await w.pass(1000)
    committed.resolve()
    await w.pass(100)
    expect(await refused).toMatchObject({ code: 'TRANSFER_ENDED' })
  })

  it('neither commits nor aborts while the target lacks entries', async () => {
    await using w = await frozenWorld()
    for (const replica of w.rig.replicas(WEST)) replica.down = true
    w.commitFrom(EAST)
    await w.pass(2 * TRANSFER_TIMING.frozenMsMax)
    expect(w.range()).toMatchObject({ owner: EAST, status: 'frozen' })
  })
})

describe('a node that does not answer', () => {
  it('is asked again after a timeout on the same clock as all other timeouts', async () => {
    await using w = await transferWorld()
    const answered = w.rig.askPositions.bind(w.rig)
    const silent = new Set<string>()
    w.rig.askPositions = (node, shards, signal) => {
      if (silent.has(node.nodeId)) return answered(node, shards, signal)
      silent.add(node.nodeId)
      return new Promise((_, reject) => {
        signal.addEventListener('abort', () => reject(new Error('nobody waits any more')), { once: true })
      })
    }
    await w.serve('a')
    await w.pass(500)
    await w.begin(WEST)
    await w.pass(1500)
    expect(w.entry().phase).toBe('follow')
    expect(silent.size).toBeGreaterThanOrEqual(3)
    await w.pass(3500)
    expect(w.range()).toMatchObject({ owner: WEST, generation: 2n })
    expect(w.rig.violations).toEqual([])
  })
})

describe('an abort', () => {
  it('gives the range back unchanged, and ends when the source accepts writes again', async () => {
    await using w = await transferWorld()
    await w.serve('a')
    await w.pass(500)
    await w.begin(WEST)
    while (w.entry().phase !== 'freeze') await w.pass(5)
    w.rig.stuck.add(WEST)
    await w.transfers.abort(operationId('move-1'), 'changed my mind', w.first.signal)
    expect(w.entry()).toMatchObject({ phase: 'aborting', note: 'changed my mind' })
    expect(w.range()).toMatchObject({ status: 'active', owner: EAST, generation: 1n })
    await w.pass(500)
    expect(w.entry()).toMatchObject({ phase: 'aborted', note: 'changed my mind' })
    const before = [...w.rig.acknowledged.values()]
    await w.pass(100)
    expect([...w.rig.acknowledged.values()]).not.toEqual(before)
    expect(w.rig.violations).toEqual([])
  })

  it('is refused after the change of owner was committed', async () => {
    await using w = await transferWorld()
    await w.serve('a')
    await w.pass(500)
    await w.begin(WEST)
    await w.pass(3000)
    await expect(w.transfers.abort(operationId('move-1'), 'late', w.first.signal)).rejects.toMatchObject({
      code: 'TRANSFER_ENDED',
    })
    await expect(w.transfers.abort(operationId('other'), 'what', w.first.signal)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    })
  })

  it('happens automatically without progress; after two failures the target is refused for a while', async () => {
    await using w = await transferWorld()
    await w.serve('a')
    w.rig.stuck.add(WEST)
    await w.pass(2000)
    for (const operation of ['move-1', 'move-2'].map((id) => operationId(id))) {
      await w.begin(WEST, operation)
      await w.pass(TRANSFER_TIMING.stallMsMax + 2000)
      expect(w.entry(operation)).toMatchObject({
        phase: 'aborted',
        note: expect.stringMatching(/^no progress for 30000 ms/),
      })
    }
    expect(w.range()).toMatchObject({ status: 'active', owner: EAST, generation: 1n })
    await expect(w.begin(WEST, operationId('move-3'))).rejects.toMatchObject({
      code: 'RANGE_BUSY',
      message: '2 transfers to eu-west failed in the last 10 minutes',
    })
  })

  it('happens automatically when the range is frozen for too long', async () => {
    await using w = await transferWorld()
    await w.serve('a')
    await w.pass(500)
    await w.begin(WEST)
    while (w.entry().phase !== 'freeze') await w.pass(5)
    for (const replica of w.rig.replicas(WEST)) replica.down = true
    await w.pass(TRANSFER_TIMING.frozenMsMax - 1000)
    expect(w.range().status).toBe('frozen')
    await w.pass(2000)
    expect(w.entry()).toMatchObject({ phase: 'aborted', note: expect.stringMatching(/^frozen for 10000 ms/) })
    expect(w.rig.rigPage(EAST)).toMatchObject({ frozenFor: undefined, generation: 1n })
  })

  it('happens automatically when the target may not get ranges any more', async () => {
    await using w = await transferWorld()
    let objection: string | undefined
    await w.serve('a', () => objection)
    w.rig.stuck.add(WEST)
    await w.pass(2000)
    await w.begin(WEST)
    await w.pass(1000)
    objection = 'is drained'
    await w.pass(1000)
    expect(w.entry()).toMatchObject({ phase: 'aborted', note: 'eu-west is drained' })
  })

  it('happens automatically when the target has missed the gate of a schema version', async () => {
    await using w = await transferWorld()
    await w.serve('a')
    await w.pass(500)
    await w.begin(WEST)
    w.behind.add(WEST)
    await w.pass(1000)
    expect(w.entry()).toMatchObject({ phase: 'aborted', abortCause: 'refused' })
    expect(w.entry().note).toContain('lacks the version')
    expect(w.range()).toMatchObject({ owner: EAST, status: 'active' })
    expect(w.rig.violations).toEqual([])
  })
})

it('a takeover of the source ends the transfer', async () => {
  await using w = await transferWorld()
  await w.serve('a')
  w.rig.stuck.add(WEST)
  await w.pass(2000)
  await w.begin(WEST)
  await w.pass(1000)
  await w.first.service.mutate(
    operationId('take-1'),
    { kind: 'take-over', keyspace: CITIES, from: EAST, takes: [{ start: EMPTY_KEY, target: WEST }] },
    w.first.signal,
  )
  await w.pass(1000)
  expect(w.entry()).toMatchObject({ phase: 'aborted', note: 'eu-west owns the range since take-1' })
  expect(w.range()).toMatchObject({ owner: WEST, generation: 2n, status: 'active' })
})

it('a transfer to a drained or unknown region is refused', async () => {
  await using w = await transferWorld()
  const put = { kind: 'put', key: drainKey(WEST), value: Buffer.from('{}') } as const
  await w.first.store.txn({ guards: [], operations: [put] }, w.first.signal)
  await expect(w.begin(WEST)).rejects.toMatchObject({
    code: 'RANGE_BUSY',
    message: 'eu-west is drained: no range is moved to it',
  })
  expect(w.range().status).toBe('active')
  await expect(w.begin('mars' as typeof WEST, nextOperation())).rejects.toMatchObject({ code: 'REGION_UNKNOWN' })
})
