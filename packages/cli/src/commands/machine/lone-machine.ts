/**
 * Restores a cluster of one machine, which has lost both tiers. A new cluster would count from 1 again, and the databases
 * refuse generations below those that they have seen. So it begins as after the restore of a backup, in a higher incarnation.
 */
import type { MeridianClient } from '@meridian/client'
import { parseTopology, readConfig, withDatabase } from '@meridian/deploy'
import { ZERO_TIMESTAMP } from '@meridian/hlc'
import { changeTopology } from '@meridian/operations'
import { fencedShards, withDatabase as withConnection } from '@meridian/postgres'
import { BackupServiceDefinition } from '@meridian/protocol'
import {
  encodeRange,
  EVERY_KEY,
  generation,
  incarnation,
  nodeEpochFloor,
  operationId,
  rangeId,
  restoreFloor,
  statedPolicy,
} from '@meridian/topology'
import type { Incarnation, RangeDescriptor, RegionId } from '@meridian/topology'
import { callOptions } from '../../change/range-results.ts'
import { connect } from '../../connection/connection.ts'
import type { CommandContext } from '../../program/program.ts'
import { asOperator } from '../cluster/cluster-context.ts'
import { founding } from '../cluster/init.ts'
import { startService } from '../cluster/service.ts'
import { asStateOwner, TOPOLOGY_FILE, writeMachine } from '../cluster/this-machine.ts'
import type { ThisMachine } from '../cluster/this-machine.ts'
import { until } from '../postgres/open-keyspace.ts'
import type { LoneDatabase } from './lone-database.ts'

/** The topology that `init` would write for these databases. */
export const loneTopology = (
  machine: ThisMachine,
  first: LoneDatabase,
  further: readonly LoneDatabase[],
  cluster: { readonly name: string; readonly basePort: number },
): string => further.reduce((text, each) => withDatabase(text, machine.region, each), founding(machine, first, cluster))

/** Starts the machine, and waits until its databases take writes under the new control plane. Can be repeated. */
export async function refoundAlone(
  command: CommandContext,
  machine: ThisMachine,
  databases: readonly LoneDatabase[],
  main: string,
): Promise<void> {
  const text = await readConfig(TOPOLOGY_FILE)
  const signal = AbortSignal.any([command.signal, (await startService(command, machine, main)).ended])
  const context = asOperator({ ...command, signal }, parseTopology(text, TOPOLOGY_FILE), machine.region)
  // The server restarts in between.
  const step = (lack: string, work: (client: MeridianClient) => Promise<unknown>): Promise<void> =>
    until(context, lack, async () => {
      await using connection = await connect(context, { need: 'nothing' })
      await work(connection.client)
      return true
    })
  const backups = ({ calls }: MeridianClient) => calls.of(BackupServiceDefinition, callOptions(context))

  let [next, hasRanges] = [incarnation(1), false]
  await step('the server does not answer', async (client) => {
    next = incarnation((await backups(client).cutTier({ regional: false, stamp: '' })).incarnation)
    hasRanges = (await client.control.list(undefined, false, callOptions(context))).ranges.length > 0
  })
  if (!hasRanges) {
    next = incarnationAbove(next, databases)
    const begin = { incarnation: next, source: undefined, ranges: databases.length }
    const ranges = databases.map((each, at) => ({
      descriptor: Buffer.from(encodeRange(wholeRange(each, machine.region, next, at))),
      shardBounds: [],
    }))
    await step('the restore has not begun', (client) => backups(client).beginRestore(begin))
    await step('the ranges are not restored', (client) => backups(client).restoreRanges({ incarnation: next, ranges }))
  }
  await step('the restore has not ended', (client) => backups(client).endRestore({ incarnation: next }))
  await step('the topology is not published', (client) => changeTopology(client, (now = text) => now))
  for (const { keyspace, agent } of databases) {
    await until(context, `the agent has not opened ${keyspace}`, async () =>
      (await withConnection(agent, fencedShards)).some(
        ({ state, token }) => state === 'open' && token.generation > restoreFloor(next),
      ),
    )
  }
  await asStateOwner(() => writeMachine({ ...machine, replaces: undefined }))
}

/** The first incarnation after `present` whose generations and node epochs no database has seen. */
function incarnationAbove(present: Incarnation, databases: readonly LoneDatabase[]): Incarnation {
  const next = incarnation(present + 1n)
  const isUsed = databases.some((each) => each.nodeEpoch > nodeEpochFloor(next) || each.generation > restoreFloor(next))
  return isUsed ? incarnationAbove(next, databases) : next
}

const wholeRange = (
  { keyspace, keyType, pool }: LoneDatabase,
  owner: RegionId,
  of: Incarnation,
  at: number,
): RangeDescriptor => ({
  rangeId: rangeId(Number(restoreFloor(of)) + at + 1),
  keyspace,
  ...EVERY_KEY,
  pool,
  replicas: 1,
  ...(keyType === 'bigint' && { integerKeys: true }),
  owner,
  standbys: [],
  generation: generation(restoreFloor(of) + 1n),
  status: 'active',
  ...statedPolicy({}),
  operation: operationId(`restore-${of}`),
  stamp: ZERO_TIMESTAMP,
})
