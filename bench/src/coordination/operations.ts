import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { readFileUpTo } from '@meridian/loop'
import { parse, stringify } from 'yaml'
import { OutageWorld } from '../outage/outage-world.ts'
import { cpuShare } from './cpu-share.ts'
import type { CpuShareLine } from './cpu-share.ts'
import { timeOperations } from './time-operations.ts'
import type { OperationName, OperationsOptions } from './time-operations.ts'

/** The times of one operation in a cluster without distance, and in one whose regions are all `rttMs` apart. */
export interface OperationLine {
  readonly bench: 'operation'
  readonly operation: OperationName
  readonly rttMs: number
  readonly nearMs: readonly number[]
  readonly farMs: readonly number[]
}

const RTT_MS = 200
/** A table of round trips has no zeros. Links round this one to no delay. */
const NEAR_RTT_MS = 0.1

/** Runs the same operations at two distances. What an operation gains is the round trips that it waits for. */
export async function runOperations(options: OperationsOptions): Promise<readonly (OperationLine | CpuShareLine)[]> {
  const near = await inWorld(options, NEAR_RTT_MS, (world) => timeOperations(world, options))
  return inWorld(options, RTT_MS, async (world) => {
    const far = await timeOperations(world, options)
    const lines = [...far].map(([operation, farMs]): OperationLine => {
      return { bench: 'operation', operation, rttMs: RTT_MS, nearMs: near.get(operation) ?? [], farMs }
    })
    return [...lines, await cpuShare(world, options)]
  })
}

async function inWorld<T>(options: OperationsOptions, rttMs: number, measure: (world: OutageWorld) => Promise<T>) {
  options.progress(`a cluster whose regions are ${rttMs} ms apart`)
  const topology = parse(String(await readFileUpTo(options.topologyFile))) as { regions: readonly { id: string }[] }
  const ids = topology.regions.map(({ id }) => id)
  const rows = ids
    .slice(0, -1)
    .map((a, at) => [a, Object.fromEntries(ids.slice(at + 1).map((b) => [b, rttMs]))] as const)
  const matrix = { name: 'even', regions: ids.map((id) => ({ id, displayName: id })), rttMs: Object.fromEntries(rows) }
  const folder = join(options.dataDir, 'even')
  const topologyFile = join(folder, 'topology.yaml')
  await mkdir(join(folder, 'wan'), { recursive: true })
  await writeFile(join(folder, 'wan/even.yaml'), stringify(matrix))
  await writeFile(topologyFile, stringify({ ...topology, wan: 'wan/even.yaml' }))
  await using world = await OutageWorld.open({ ...options, topologyFile })
  return await measure(world)
}
