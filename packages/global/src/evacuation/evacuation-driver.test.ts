import { EMPTY_KEY, operationId, rangeId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { evacuationWorld } from '../../test/evacuation-world.ts'
import { SOUTH } from '../../test/transfer-world.ts'
import { CITIES, EAST, nextOperation, WEST } from '../../test/world.ts'
import { EVACUATION_ROLE } from './evacuation-election.ts'
import { RETURN_PATIENCE_MS } from './evacuation-driver.ts'
import { storedEvacuation } from './evacuations.ts'
import { moveVacantRange } from './vacant-range.ts'
import { Transfers } from '../transfer/transfer-requests.ts'

const all = (owner: string): readonly string[] => Array.from({ length: 6 }, () => owner)

describe('an evacuation', () => {
  it('moves all ranges out, vacant ones too, a limited number at a time; a return moves them back', async () => {
    await using w = await evacuationWorld()
    await w.serve('a')
    await w.begin('evacuate')
    expect(w.view.drained).toEqual(new Set([EAST]))
    await w.pass(5000)
    expect(w.owners()).toEqual(all(WEST))
    expect(w.runningMax()).toBe(2)
    expect(w.record()).toMatchObject({ phase: 'done', moved: 6, left: 0, leftRanges: [], requester: 'ann@home' })
    const evacuation = operationId('evacuate:us-east:1')
    expect(w.transfers().map((entry) => [entry.evacuation, entry.phase])).toEqual(
      all('').map(() => [evacuation, 'done']),
    )
    // No server is elected while no evacuation is running.
    expect((await w.store.list(`/elect/${EVACUATION_ROLE}`)).records).toEqual([])

    await w.begin('return')
    expect(w.view.drained.size).toBe(0)
    await w.pass(5000)
    expect(w.owners()).toEqual(all(EAST))
    expect(w.record()).toMatchObject({ verb: 'return', phase: 'done', moved: 6, left: 0 })
  })

  it('continues on another server after its server stopped', async () => {
    await using w = await evacuationWorld()
    const first = await w.serve('a')
    await w.begin('evacuate')
    await w.pass(600)
    const before = w.owners().filter((owner) => owner === WEST).length
    expect(before).toBeGreaterThan(0)
    expect(before).toBeLessThan(6)
    await first.stop()
    await w.pass(5000)
    expect(w.record().phase).toBe('running')
    await w.serve('b')
    await w.pass(5000)
    expect(w.owners()).toEqual(all(WEST))
    expect(w.record()).toMatchObject({ phase: 'done', moved: 6, left: 0 })
  })

  it.each([
    [1, { moved: 6, left: 0, leftRanges: [] }],
    [2, { moved: 5, left: 1, leftRanges: [{ rangeId: 1, reason: 'no progress' }] }],
  ])('tries twice to move a range; transfers that are too slow: %i', async (times, counts) => {
    await using w = await evacuationWorld()
    await w.serve('a')
    w.slow.set(rangeId(1), times)
    await w.begin('evacuate')
    await w.pass(8000)
    expect(w.record()).toMatchObject({ phase: 'done', ...counts })
  })

  it('leaves no range behind because its server issued no stamps for a while', async () => {
    await using w = await evacuationWorld()
    const { hlc } = await w.serve('a')
    hlc.suspend('the clock jumped')
    await w.begin('evacuate')
    await w.pass(2000)
    hlc.resume()
    await w.pass(5000)
    expect(w.record()).toMatchObject({ phase: 'done', moved: 6, left: 0 })
  })

  it('ends with a list of the ranges that cannot move, each with the reason', async () => {
    await using w = await evacuationWorld()
    await w.serve('a')
    for (const region of [WEST, SOUTH]) w.ill.set(region, 'is silent')
    await w.begin('evacuate')
    await w.pass(1000)
    expect(w.record()).toMatchObject({ phase: 'done', moved: 0, left: 6 })
    expect(w.record().leftRanges[0]).toEqual({ rangeId: 1, reason: 'eu-west is silent' })
  })

  it('is not started twice by the same request; a different request is refused until the first has ended or is aborted', async () => {
    await using w = await evacuationWorld()
    const begun = await w.begin('evacuate')
    expect(await w.begin('evacuate', { operation: operationId('again') })).toEqual(begun)
    const refused = { code: 'RANGE_BUSY', message: expect.stringContaining('meridian ops abort evacuate:us-east:1') }
    await expect(w.begin('return')).rejects.toMatchObject(refused)
    await expect(w.begin('evacuate', { operation: operationId('other'), target: WEST })).rejects.toMatchObject(refused)

    await w.serve('a')
    await w.pass(400)
    const counts = { moved: 1, left: 5 }
    await w.evacuations.abort(w.record(), counts, 'enough', w.signal)
    const begunBefore = w.transfers().length
    expect(begunBefore).toBeLessThan(6)
    await w.pass(3000)
    // The transfers that had begun have ended. No other range has left.
    expect(w.owners().filter((owner) => owner === WEST)).toHaveLength(begunBefore)
    expect(w.record()).toMatchObject({ phase: 'aborted', note: 'enough', ...counts })
    expect(w.view.drained).toEqual(new Set([EAST]))
    await w.begin('return')
    await w.pass(4000)
    expect(w.owners()).toEqual(all(EAST))
    await expect(w.evacuations.abort(w.record(), counts, '', w.signal)).rejects.toMatchObject({
      code: 'TRANSFER_ENDED',
    })
  })

  it('starts no more transfers after it was aborted, even if its server learns of that late', async () => {
    await using w = await evacuationWorld()
    await w.begin('evacuate')
    const evacuation = storedEvacuation(w.view, EAST)
    if (evacuation === undefined) throw new Error('no evacuation')
    await w.evacuations.abort(evacuation.record, { moved: 0, left: 6 }, 'enough', w.signal)
    const transfers = new Transfers({ store: w.store, view: w.view, ownership: w.service, wallMs: w.wallMs })
    const order = { operation: nextOperation(), keyspace: CITIES, key: EMPTY_KEY, target: WEST, reason: '', evacuation }
    await expect(transfers.begin(order, w.signal)).rejects.toMatchObject({ code: 'TRANSFER_ENDED' })
    const [vacant] = w.view.ranges.list(CITIES).filter(({ status }) => status === 'vacant')
    if (vacant === undefined) throw new Error('no vacant range')
    const move = { operation: nextOperation(), range: vacant, target: WEST, returnTo: EAST }
    await expect(moveVacantRange(w.service, evacuation, move, 1, w.signal)).rejects.toMatchObject({
      code: 'TRANSFER_ENDED',
    })
    expect(w.owners()).toEqual(all(EAST))
  })
})

describe('a return', () => {
  it('waits for a limited time until the region is healthy', async () => {
    await using w = await evacuationWorld()
    await w.serve('a')
    await w.begin('evacuate')
    await w.pass(5000)
    w.ill.set(EAST, 'is late')
    await w.begin('return')
    await w.pass(RETURN_PATIENCE_MS / 2)
    expect(w.record().phase).toBe('running')
    w.ill.delete(EAST)
    await w.pass(5000)
    expect(w.owners()).toEqual(all(EAST))

    await w.begin('evacuate', { operation: operationId('evacuate:us-east:2') })
    await w.pass(5000)
    w.ill.set(EAST, 'is late')
    await w.begin('return', { operation: operationId('return:us-east:2') })
    await w.pass(RETURN_PATIENCE_MS + 1000)
    expect(w.record()).toMatchObject({ phase: 'done', moved: 0, left: 6 })
  })

  it('does not move a range that an operator has moved since the evacuation', async () => {
    await using w = await evacuationWorld()
    await w.serve('a')
    await w.begin('evacuate')
    await w.pass(5000)
    const by = nextOperation()
    const on = { keyspace: CITIES, start: EMPTY_KEY, transfer: by }
    await w.service.mutate(by, { ...on, kind: 'begin-transfer', target: SOUTH }, w.signal)
    await w.service.mutate(nextOperation(), { ...on, kind: 'freeze-transfer' }, w.signal)
    await w.service.mutate(nextOperation(), { ...on, kind: 'commit-transfer', target: SOUTH }, w.signal)
    await w.begin('return')
    await w.pass(5000)
    expect(w.owners()).toEqual([SOUTH, ...all(EAST).slice(1)])
  })
})
