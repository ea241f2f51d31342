import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { WanMatrix } from '@meridian/deploy'
import { stringify } from 'yaml'

/** Timers of an etcd cluster over several regions: heartbeat about the largest round trip, election at least ten times that. */
export interface RaftTimers {
  readonly heartbeatMs: number
  readonly electionMs: number
}

const HEARTBEAT_MS_MIN = 200
const ELECTION_MS_MIN = 2400

export function raftTimers(matrix: WanMatrix): RaftTimers {
  const ids = matrix.regionIds
  const largestMs = Math.max(...ids.flatMap((a) => ids.map((b) => matrix.rttMs(a, b))))
  // The least timeout is ten times the largest round trip of the committed matrix; for longer round trips both grow together.
  const scale = Math.max(1, (10 * largestMs) / ELECTION_MS_MIN)
  return { heartbeatMs: Math.ceil(HEARTBEAT_MS_MIN * scale), electionMs: Math.ceil(ELECTION_MS_MIN * scale) }
}

/**
 * Writes the topology and the matrix of a world with exactly the regions of `matrix`, each with a voter. So users can measure
 * the round trips of their own regions.
 *
 * @param leader settings for the place of the leader that differ from the defaults
 * @param callsPerSecond rate limits that differ from the defaults
 */
export async function writeWorldFiles(
  folder: string,
  matrix: WanMatrix,
  leader: Readonly<Record<string, unknown>> = {},
  callsPerSecond?: Readonly<Record<string, number>>,
): Promise<{ readonly topologyFile: string }> {
  const { heartbeatMs, electionMs } = raftTimers(matrix)
  const ids = matrix.regionIds
  await mkdir(join(folder, 'wan'))
  const rows = ids.slice(0, -1).map((a, index) => {
    const row = ids.slice(index + 1).map((b) => [b, matrix.rttMs(a, b)] as const)
    return [a, Object.fromEntries(row)] as const
  })
  await writeFile(
    join(folder, 'wan', 'bench.yaml'),
    stringify(
      { name: matrix.name, regions: matrix.regions, rttMs: Object.fromEntries(rows) },
      { keepUndefined: false },
    ),
  )
  const topologyFile = join(folder, 'topology.yaml')
  await writeFile(
    topologyFile,
    stringify({
      name: 'bench',
      wan: 'wan/bench.yaml',
      leader,
      callsPerSecond,
      etcd: { global: { heartbeat: `${heartbeatMs}ms`, election: `${electionMs}ms` } },
      regions: matrix.regions.map(({ id, displayName, latitude, longitude }) => ({
        id,
        displayName,
        ...(latitude === undefined || longitude === undefined ? {} : { latitude, longitude }),
        zones: [`${id}-a`],
        nodes: 1,
      })),
    }),
  )
  return { topologyFile }
}
