import type { ShardRecord } from '@meridian/protocol'
import {
  ABILITIES,
  nodeComplaint,
  nodeEpoch,
  nodeId,
  poolName,
  DATA_PLANE_FORMAT,
  regionId,
  zoneId,
} from '@meridian/topology'
import type { Ability } from '@meridian/topology'
import { NODE_LEASE_MS, REGION_LEASE_MS } from './played-region.ts'
import { demand, sameToken } from './trial.ts'
import type { Trial } from './trial.ts'

export interface NodeRule {
  readonly id: string
  /** As in docs/building/data-planes.md. */
  readonly text: string
  /** Without it, the rule is skipped. */
  readonly needs?: 'write' | 'crash' | Ability
  /** @throws Breach */
  readonly check: (trial: Trial) => Promise<void>
}

const LEADERLESS: Partial<ShardRecord> = { leader: '', leaderAddress: '', leaderNodeEpoch: 0n }
/** How long the check watches for something that must not happen, ms. */
const WATCH_MS = 500

const stopsServing = (trial: Trial, why: string): Promise<boolean> =>
  trial.until(`it goes on serving ${why}`, async () => !(await trial.isServing()))

async function staysIdle(trial: Trial, why: string): Promise<void> {
  await stopsServing(trial, why)
  await trial.pause(WATCH_MS)
  demand(!(await trial.isServing()), `it serves ${why}`)
}

/** Ends the life of the node by `end`, and waits for the next one. */
async function nextLife(trial: Trial, end: () => void | Promise<void>): Promise<void> {
  const { region } = trial
  const { epoch } = region
  await end()
  await trial.until('it does not register again', () => region.epoch > epoch)
  const { previousEpoch } = trial.node
  demand(previousEpoch === epoch, `it presents node epoch ${previousEpoch}, and was given ${epoch}`)
  await trial.applied()
  await staysIdle(trial, 'under a record for its earlier node epoch')
}

/** Another region leads, and is never heard of. */
async function follow(trial: Trial): Promise<void> {
  trial.nextGeneration()
  const ownerToken = { ...trial.token, epoch: 1n }
  await trial.tellAndWait({ ...LEADERLESS, role: 'standby', ownerToken, ownerLeader: 'node-check-absent' })
}

export const NODE_RULES: readonly NodeRule[] = [
  {
    id: 'N1',
    text: 'The node registers with valid names and addresses. With a pool, its `format` is at least 4.',
    check: ({ node }) =>
      Promise.try(() => {
        const { address, clientAddress, capacity, pool, format } = node
        const names = { nodeId: nodeId(node.nodeId), region: regionId('any'), zone: zoneId(node.zone) }
        const record = { ...names, address, capacity, ...(clientAddress !== undefined && { clientAddress }) }
        const complaint = nodeComplaint({ ...record, nodeEpoch: nodeEpoch(1), status: 'up', duty: 'serving' })
        demand(complaint === undefined, `${complaint}`)
        if (pool === undefined) return
        poolName(pool.name)
        demand(node.version !== '', 'it names no version, so it counts as one of format 1')
        demand(format >= DATA_PLANE_FORMAT, `it has the format ${format}`)
        const unknown = pool.abilities.find((ability) => !ABILITIES.some((known) => known === ability))
        demand(unknown === undefined, `there is no ability ${unknown}`)
      }),
  },
  {
    id: 'N2',
    text: 'If the answer to a registration is lost, the node repeats it with the same `attempt` and previous epoch.',
    check: ({ region }) =>
      Promise.try(() => {
        const [first, second] = region.registrations
        demand(first?.attempt !== '' && first?.attempt === second?.attempt, 'it sends no attempt, or another one')
        demand(first?.previousEpoch === second?.previousEpoch, 'it presents another epoch')
      }),
  },
  {
    id: 'N3',
    text: 'It renews its lease before the end, and reports the revision of the assignments that it has applied.',
    check: async (trial) => {
      await trial.tellAndWait(LEADERLESS)
      const { renewals } = trial.region
      await trial.pause(NODE_LEASE_MS)
      demand(trial.region.renewals > renewals, `no renewal within a lease of ${NODE_LEASE_MS} ms`)
    },
  },
  {
    id: 'N4',
    text: 'As a leader it asks for the region lease, and reports `serving` with the token and a position above 0.',
    check: async (trial) => {
      const { lastIndex, commitIndex, lastToken, installing } = await trial.lead()
      demand(
        commitIndex > 0n && lastIndex >= commitIndex,
        `its last index is ${lastIndex}, and ${commitIndex} is committed`,
      )
      demand(sameToken(lastToken, trial.token), 'its last position is not under the token of the leadership')
      demand(!installing, 'it serves while it is installing')
      await trial.until(
        'it does not ask for the region lease',
        () => trial.region.askedGeneration >= trial.token.generation,
      )
    },
  },
  {
    id: 'N5',
    text: '`GetPositions` leaves out shards that the node does not have. Without shard ids, it names all that it has.',
    check: async (trial) => {
      await trial.lead()
      const { positions: unknown } = await trial.client.getPositions({ shardIds: ['4294967295.65535'] }, trial.call)
      demand(unknown.length === 0, `asked about a shard that it does not have, it reports ${unknown[0]?.shardId}`)
      const { positions } = await trial.client.getPositions({ shardIds: [] }, trial.call)
      demand(
        positions.some(({ shardId }) => shardId === trial.shardId),
        'without shard ids, its shard is missing',
      )
    },
  },
  {
    id: 'N6',
    text: 'A leader has a barrier only while it is frozen for that operation. It is the last position, under the token of the freeze.',
    check: async (trial) => {
      const { commitIndex } = await trial.lead()
      demand((await trial.barrier('first')) === undefined, 'it tells a barrier of a shard that is not frozen')
      const { index, token } = await trial.freeze('first')
      demand(sameToken(token, trial.token), 'the barrier has another token than the freeze')
      demand(index >= commitIndex, `the barrier is at ${index}, and ${commitIndex} was committed before`)
      demand((await trial.barrier('other')) === undefined, 'it tells the barrier to another operation')
      await trial.pause(WATCH_MS)
      demand((await trial.barrier('first'))?.index === index, 'the barrier moves')
      await trial.lead()
      demand((await trial.barrier('first')) === undefined, 'it tells a barrier after the thaw')
    },
  },
  {
    id: 'N7',
    text: 'The barrier is above every acknowledged write, and no write is acknowledged after it.',
    needs: 'write',
    check: async (trial) => {
      await trial.open()
      const before = (await trial.position())?.commitIndex ?? 0n
      demand(await trial.write(), 'it refuses a write as the leader')
      const { index } = await trial.freeze('second')
      demand(index > before, `the barrier is at ${index}, where the shard was before a write`)
      demand(!(await trial.write()), 'it acknowledges a write after the barrier')
    },
  },
  {
    id: 'N8',
    text: 'It serves only while the record names it as the leader, with its present node epoch.',
    check: async (trial) => {
      await trial.lead()
      await trial.tellAndWait(LEADERLESS)
      await stopsServing(trial, 'a shard without a leader')
      await trial.tellAndWait({ leaderNodeEpoch: trial.region.epoch + 1n })
      await staysIdle(trial, 'under a record for another node epoch')
    },
  },
  {
    id: 'N9',
    text: 'It acknowledges no write under an earlier token, and none after it has reported that it lost the leadership.',
    needs: 'write',
    check: async (trial) => {
      await trial.lead()
      const earlier = trial.token
      await trial.open()
      demand(!(await trial.write(earlier)), 'it acknowledges a write under an earlier token')
      const last = trial.token
      await trial.tellAndWait(LEADERLESS)
      demand(!(await trial.write(last)) && !(await trial.write()), 'it acknowledges a write without being the leader')
    },
  },
  {
    id: 'N10',
    text: 'With a standby, it acknowledges writes only during a region lease for the generation of its token.',
    needs: 'write',
    check: async (trial) => {
      const { region } = trial
      const followed = { learners: [{ nodeId: 'node-check-standby', address: region.address }] }
      await trial.open(followed)
      region.confirmedGeneration = undefined
      await trial.pause(Math.max(0, region.confirmedMs + REGION_LEASE_MS - performance.now()))
      demand(!(await trial.write()), 'it acknowledges a write after the end of the region lease')
      await trial.open(followed)
      trial.nextGeneration()
      await trial.tellAndWait(followed)
      demand(!(await trial.write()), 'it acknowledges a write under a generation that was never confirmed')
    },
  },
  {
    id: 'N11',
    text: 'When its node epoch is refused, it stops leading and registers again with that epoch.',
    check: async (trial) => {
      await trial.lead()
      await nextLife(trial, () => void (trial.region.isStale = true))
    },
  },
  {
    id: 'N12',
    text: 'After a crash it registers with its last epoch, leads only under a new record, and has every committed position.',
    needs: 'crash',
    check: async (trial) => {
      const before = await trial.lead()
      await nextLife(trial, () => trial.options.crash?.())
      const { commitIndex } = await trial.lead()
      demand(commitIndex >= before.commitIndex, `it is at ${commitIndex}, and had committed ${before.commitIndex}`)
    },
  },
  {
    id: 'N13',
    text: 'It answers `ListQuarantine` and `DropQuarantine`. A shard that lost nothing has no entries.',
    check: async (trial) => {
      const { shardId, quarantinedEntries } = await trial.lead()
      const page = { shardId, limit: 10, afterIndex: 0n, afterToken: undefined }
      const { entries, more } = await trial.client.listQuarantine(page, trial.call)
      demand(quarantinedEntries === 0n && entries.length === 0 && !more, 'it has entries in quarantine')
      demand((await trial.client.dropQuarantine({ shardId }, trial.call)).entries === 0n, 'it drops entries')
    },
  },
  {
    id: 'N14',
    text: 'With the ability `load`, `GetLoad` names the shards that it leads.',
    needs: 'load',
    check: async (trial) => {
      await trial.lead()
      const { shards } = await trial.client.getLoad({ largeShardIds: [] }, trial.call)
      demand(
        shards.some(({ shardId }) => shardId === trial.shardId),
        'its shard is missing',
      )
    },
  },
  {
    id: 'N15',
    text: 'With the ability `split`, it serves both parts of a shard that was cut.',
    needs: 'split',
    check: async (trial) => {
      await trial.lead()
      await trial.serving(trial.split())
      await trial.serving()
    },
  },
  {
    id: 'N16',
    text: 'As a standby it does not serve. While nothing arrives from the owner, its `behind_ms` is absent or grows.',
    check: async (trial) => {
      await follow(trial)
      await stopsServing(trial, 'as a standby')
      const before = (await trial.position())?.behindMs
      await trial.pause(4 * WATCH_MS)
      const after = (await trial.position())?.behindMs
      const grows = after === undefined || after - (before ?? 0) >= WATCH_MS
      demand(grows, `without an owner, it is ${before} ms behind, and ${after} ms two seconds later`)
    },
  },
]
