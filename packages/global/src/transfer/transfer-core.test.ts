import { epoch, generation, keyspaceName, nodeId, operationId, rangeId, regionId, shardId } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { describe, expect, it } from 'vitest'
import type { TransferEntry } from '../journal/journal.ts'
import { initialTransfer, step } from './transfer-core.ts'
import type { TransferEvent } from './transfer-core.ts'
import { TRANSFER_TIMING } from './transfer-state.ts'
import type { Position, TransferEffect, TransferFacts, TransferPage, TransferState } from './transfer-state.ts'

const [US, EU] = [regionId('us'), regionId('eu')]
const SHARDS = [0, 1].map((ordinal) => shardId(rangeId(1), ordinal))
const TOKEN = { generation: generation(1), epoch: epoch(2) }
const node = (name: string) => ({ nodeId: nodeId(name), address: `${name}.test:1` })
const REPLICAS = [node('eu-1'), node('eu-2'), node('eu-3')]

const entry: TransferEntry = {
  kind: 'transfer',
  operation: operationId('t'),
  opSeq: 3,
  keyspace: keyspaceName('k'),
  rangeId: rangeId(1),
  source: US,
  target: EU,
  generation: generation(1),
  phase: 'freeze',
  reason: '',
  startedWallMs: 0,
  updatedWallMs: 0,
  note: '',
}
const range = rangeSample(1, { generation: generation(1), status: 'frozen', operation: operationId('t') })
const page = (role: TransferPage['role']): TransferPage => ({
  role,
  generation: generation(1),
  frozenFor: role === 'owner' ? entry.operation : undefined,
  shards: SHARDS.map((shard) => ({
    shardId: shard,
    leader: role === 'owner' ? node('us-1') : undefined,
    replicas: role === 'owner' ? [node('us-1')] : REPLICAS,
  })),
})
const facts: TransferFacts = { entry, range, source: page('owner'), target: page('standby'), objection: undefined }

const at = (shard: ShardId, lastIndex: bigint): Position => ({
  shardId: shard,
  lastIndex,
  lastToken: TOKEN,
  commitIndex: lastIndex,
  installing: false,
})

/** A transfer that the test drives step by step. */
class Told {
  state: TransferState = initialTransfer(entry, 0)

  tell(event: TransferEvent): readonly TransferEffect[] {
    const [state, effects] = step(this.state, event)
    this.state = state
    return effects
  }

  look(): readonly TransferEffect[] {
    return this.tell({ kind: 'observed', nowMs: 1, facts })
  }

  /** Every replica of the target reports its position in each shard that it was asked about. */
  answer(positions: ReadonlyMap<ShardId, bigint>): void {
    for (const { nodeId: replica } of REPLICAS) {
      const told = [...positions].map(([shard, index]) => at(shard, index))
      this.tell({ kind: 'positions', node: replica, asked: [...positions.keys()], positions: told })
    }
  }
}

function barred(): Told {
  const told = new Told()
  told.tell({ kind: 'barriers', barriers: SHARDS.map((shard) => ({ shardId: shard, token: TOKEN, index: 10n })) })
  return told
}

describe('a frozen transfer', () => {
  const [first, second] = SHARDS
  if (first === undefined || second === undefined) throw new Error('two shards')

  it('asks again only for the shards that are behind, and keeps the other answers', () => {
    const told = barred()
    const asked = () => told.look().flatMap((effect) => (effect.kind === 'ask-positions' ? effect.shards : []))
    expect(new Set(asked())).toEqual(new Set(SHARDS))
    told.answer(
      new Map([
        [first, 10n],
        [second, 9n],
      ]),
    )
    expect(new Set(asked())).toEqual(new Set([second]))
    told.answer(new Map([[second, 10n]]))
    expect(told.look()).toMatchObject([{ kind: 'command', command: 'commit' }])
  })

  it('does not count a replica that reports a shard no more', () => {
    const told = barred()
    told.answer(
      new Map([
        [first, 10n],
        [second, 9n],
      ]),
    )
    for (const { nodeId: replica } of REPLICAS.slice(1)) {
      told.tell({ kind: 'positions', node: replica, asked: SHARDS, positions: [at(second, 10n)] })
    }
    expect(told.look().map(({ kind }) => kind)).toEqual(['ask-positions', 'ask-positions', 'ask-positions'])
  })
})

describe('a target that copies', () => {
  const following: TransferFacts = { ...facts, entry: { ...entry, phase: 'follow' } }
  const { installMsMax } = TRANSFER_TIMING

  /** The command that follows when all replicas of the target have told this at each of these times. */
  function after(reports: readonly (readonly [nowMs: number, told: Partial<Position>])[]) {
    const transfer = new Told()
    transfer.tell({
      kind: 'positions',
      node: nodeId('us-1'),
      asked: SHARDS,
      positions: SHARDS.map((id) => at(id, 9000n)),
    })
    let last: TransferEffect | undefined
    for (const [nowMs, told] of reports) {
      const positions = SHARDS.map((id) => ({ ...at(id, 9000n), ...told }))
      for (const { nodeId: replica } of REPLICAS)
        transfer.tell({ kind: 'positions', node: replica, asked: SHARDS, positions })
      last = transfer.tell({ kind: 'observed', nowMs, facts: following }).find(({ kind }) => kind === 'command')
      transfer.tell({ kind: 'settled' })
    }
    return last
  }
  const comparing = (comparison: string) => [1, 2, 3].map((n) => [n * installMsMax, { comparison }] as const)
  const copying = (...bytes: bigint[]) =>
    bytes.map((copiedBytes, place) => [10_000 + place * 0.6 * installMsMax, { installing: true, copiedBytes }] as const)

  it.each<[string, Parameters<typeof after>[0], string, string]>([
    ['goes on as long as bytes arrive', copying(1n, 2n, 3n, 4n), 'note', 'copying to eu: 24 B so far'],
    [
      'tells its share',
      [[10_000, { installing: true, copiedBytes: 2n, totalBytes: 5n }]],
      'note',
      'copying to eu: 40 %',
    ],
    [
      'is not complete by an estimate',
      [[10_000, { installing: true, copiedBytes: 9n, totalBytes: 5n }]],
      'note',
      ': 99 %',
    ],
    ['is given up when none do', copying(1n, 1n, 1n), 'abort', 'no progress'],
    ['is given up when it only starts over', copying(5n, 1n, 4n), 'abort', 'no progress'],
    [
      'freezes the range when it is close in time',
      [[10_000, { lastIndex: 1n, behindMs: 1000 }]],
      'freeze',
      'at most 1.0 s',
    ],
    ['does not while it compares, however long', comparing('running'), 'note', 'to compare its data'],
    ['is given up when it never begins to compare', comparing('due'), 'abort', 'no progress'],
    ['is refused when its data differs', [[1, { comparison: 'different', obstacle: 'row 7' }]], 'abort', 'row 7'],
    ['does not when it is far behind in time', [[10_000, { behindMs: 4000 }]], 'note', '4.0 s at worst'],
    [
      'does not while it names an obstacle',
      [[10_000, { obstacle: 'a table is missing' }]],
      'note',
      '1.0: a table is missing',
    ],
  ])('%s', (_, reports, command, note) => {
    expect(after(reports)).toMatchObject({ command, note: expect.stringContaining(note) })
  })
})

it('an aborted transfer ends when its source has lost the range, although the page there stays frozen', () => {
  const aborting = { ...entry, phase: 'aborting' as const }
  const effectsUnder = (owner: typeof US) =>
    step(initialTransfer(aborting, 0), {
      kind: 'observed',
      nowMs: 1,
      facts: { ...facts, entry: aborting, range: { ...range, status: 'active', owner } },
    })[1]
  expect(effectsUnder(US)).toEqual([])
  expect(effectsUnder(EU)).toMatchObject([{ command: 'end', phase: 'aborted' }])
})
