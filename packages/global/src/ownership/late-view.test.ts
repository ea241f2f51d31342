import { MemoryCluster } from '@meridian/store/memory'
import { EMPTY_KEY, keyOfText, poolName } from '@meridian/topology'
import { expect, test } from 'vitest'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from '../../test/world.ts'
import { ownershipHandlers } from './handlers.ts'
import type { OwnershipParts } from './handlers.ts'

const pool = poolName('cities')
const create = { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys: [] } as const
const inPool = { ...create, placement: { pool, replicas: 1 } }
const split = { kind: 'split', keyspace: CITIES, at: [keyOfText('M')] } as const
const open = (...starts: string[]) =>
  ({
    kind: 'activate',
    keyspace: CITIES,
    openings: starts.map((at) => ({ start: keyOfText(at), bounds: [] })),
  }) as const
const [first, middle] = [Buffer.from(EMPTY_KEY), Buffer.from('M')]

test.each([
  ['splitRange', { at: [middle] }, [create], open(''), 'NOT_OWNER_REGION'],
  ['mergeRanges', { at: middle }, [create, split], open('', 'M'), 'NOT_OWNER_REGION'],
  ['assignRanges', { assignments: [{ start: first, owner: WEST, standbys: [] }] }, [], inPool, 'NOT_ENOUGH_NODES'],
  ['setReplication', { starts: [first], replicas: 3 }, [], inPool, 'INVALID_ARGUMENT'],
] as const)('%s is checked against a change that its server has not seen', async (name, fields, seen, unseen, code) => {
  for (const validateOnly of [false, true]) {
    const cluster = new MemoryCluster()
    await using other = await openGlobalServer(cluster, 'a')
    for (const command of seen) await other.service.mutate(nextOperation(), command, other.signal)
    await using late = await openGlobalServer(cluster, 'b')
    late.store.faults.isolate()
    const { revision } = await other.service.mutate(nextOperation(), unseen, other.signal)
    const globalView = Object.defineProperty(late.view, 'regions', { value: new Set([EAST, WEST]) })
    const nodesOf = (region: string) => (region === EAST ? [{ duty: 'serving', pool, abilities: [] }] : [])
    const parts = { region: WEST, ownership: late.service, globalView, nodesOf } as unknown as OwnershipParts
    const request = { operation: nextOperation(), keyspace: CITIES, expected: [], validateOnly, ...fields }
    late.store.faults.heal()
    expect(late.view.revision).toBeLessThan(revision)
    const answer = ownershipHandlers(() => parts)[name](request as never, { signal: late.signal, caller: undefined })
    await expect(answer).rejects.toMatchObject({ code })
  }
})
