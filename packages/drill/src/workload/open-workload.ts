import { persistently } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { MeridianError } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { openCommand } from './command/command-workload.ts'
import { deleteRanges } from './own-ranges.ts'
import { openPostgres, removeRows } from './postgres/postgres-workload.ts'
import { inAnyRegion } from './region-places.ts'
import { openRegisters } from './registers-workload.ts'
import type { Workload, WorkloadOptions } from './workload.ts'

const ID = /^drill-[0-9a-f]{8}$/

/** Makes its ranges and connects its clients. Call `removeWorkload` in the end, also if this throws. */
export async function openWorkload(options: WorkloadOptions): Promise<Workload> {
  checkId(options.id)
  const regions = options.places.map(({ region }) => region)
  const stranger = options.from.find((region) => !regions.includes(region))
  if (stranger !== undefined)
    throw new MeridianError('REGION_UNKNOWN', `there is no region ${stranger}; the regions are: ${regions.join(', ')}`)
  const { kind } = options.spec
  if (kind === 'auto') throw new Error('assertion: no workload was chosen')
  return { registers: openRegisters, postgres: openPostgres, command: openCommand }[kind](options)
}

/** Removes what the workload of this id has made, and nothing else. Idempotent. The nodes delete the data later. */
export async function removeWorkload(
  context: CommandContext,
  places: WorkloadOptions['places'],
  id: KeyspaceName,
): Promise<void> {
  checkId(id)
  const hadKeyspace = await inAnyRegion(context, places, async (client) => {
    // A deletion may need a second person, so none is asked for in vain.
    const { ranges } = await persistently(context, () =>
      client.control.list(undefined, false, { signal: context.signal }),
    )
    const isThere = ranges.some(({ keyspace }) => keyspace === id)
    if (isThere) await deleteRanges(context, client, id)
    return isThere
  })
  if (!hadKeyspace) await removeRows(context, id)
}

function checkId(id: string): void {
  if (!ID.test(id))
    throw new MeridianError('INVALID_ARGUMENT', `${id} is not the id of a workload, which looks like drill-1a2b3c4d`)
}
