import { waitFor } from '@meridian/testkit'
import { PreviewServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { expect, it } from 'vitest'
import { NODE, startMemoryRegion } from '../../support/memory-region.ts'
import { run } from '../../support/run-command.ts'

it('the server refuses a dry run as it refuses the change, and changes nothing', async () => {
  await using region = await startMemoryRegion()
  const json = async (line: string) => JSON.parse((await run(region.server.address, `${line} --json`)).stdout)
  for (const line of ['keyspace create k --owner eu', 'replication set k --replicas 1', 'range open k/'])
    expect(await json(line), line).not.toHaveProperty('error')
  await waitFor('a leader', async () => (await json('node list')).nodes[0].shardsLed === 1, { timeoutMs: 60_000 })
  const state = async () => [(await json('range list k')).ranges, (await json('node list')).nodes]
  const before = await state()

  for (const line of [
    'range assign k/a --to mars',
    'range assign k/a --to eu --expect-generation 9',
    `node drain ${NODE}`,
    `node decommission ${NODE}`,
    `shard move 1.0 --from ${NODE}`,
    'shard move 1.0 --from mistyped',
  ]) {
    const { code, message } = (await json(`${line} --dry-run`)).error
    expect((await json(line)).error, line).toMatchObject({ code, message })
  }
  expect((await json(`shard move 1.0 --from ${NODE} --to nobody --dry-run`)).error.code).toBe('NODE_UNKNOWN')
  expect(await json(`node decommission ${NODE} --force --dry-run`)).toMatchObject({ shardsHeld: 1 })
  expect(await json('range assign k/a --to eu --dry-run')).toMatchObject({ already: true })
  const set = 'replication set k --replicas 3 --spread rack --leaders a --split-size 16MiB'
  const [foreseen] = (await json(`${set} --dry-run`)).changed
  // Who may only read the map cannot turn a preview into the change.
  const value = { operation: 'mine', keyspace: 'k', starts: [Buffer.alloc(0)], replicas: 5, validateOnly: false }
  const request = { change: { $case: 'replication', value } } as never
  await clientOf(PreviewServiceDefinition, region.server).previewRanges(request, { timeoutMs: 60_000 })
  expect(await state()).toEqual(before)

  const [changed] = (await json(set)).changed
  expect(changed).toEqual({ ...foreseen, operation: changed.operation, stamp: changed.stamp })
})
