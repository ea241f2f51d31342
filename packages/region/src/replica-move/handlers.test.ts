import type { Call } from '@meridian/rpc'
import { expect, it } from 'vitest'
import { EU, Rig } from '../../test/rig.ts'
import { moveHandlers } from './handlers.ts'

const call: Call = { signal: AbortSignal.timeout(30_000), caller: undefined }

it('a replica is moved to another node, and never to the same node', async () => {
  await using rig = new Rig()
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join('a@z1 b@z2 c@z3')
  await rig.open('1:-')
  await rig.join('d@z1')
  await rig.pass(3000)
  const handlers = moveHandlers(() => ({ region: EU, regionView: server.view, controller: server.controller }))
  const move = (change: object) =>
    handlers.moveReplica({ operation: 'm-1', shardId: '1.0', from: 'c', to: '', ...change }, call)
  expect((await move({})).move).toMatchObject({ to: 'd', phase: 'joining' })
  expect((await handlers.listMoves({}, call)).moves).toMatchObject([{ operation: 'm-1', shardId: '1.0' }])
  expect(await handlers.getMove({ region: EU, operation: 'm-1' }, call)).toMatchObject({ move: { to: 'd' } })
  for (const name of ['getMove', 'abortMove'])
    for (const request of [
      { region: EU, operation: 'x' },
      { region: 'other', operation: 'm-1' },
    ])
      await expect(handlers[name](request, call)).rejects.toMatchObject({ code: 'OPERATION_UNKNOWN' })
  await expect(move({ from: 'a', to: 'a' })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(move({ shardId: '12' })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(move({ to: 'n9' })).rejects.toMatchObject({ code: 'NODE_UNKNOWN' })
  await expect(handlers.abortMove({ operation: 'x' }, call)).rejects.toMatchObject({ code: 'OPERATION_UNKNOWN' })
})
