import { connect, EXIT_CODES, persistently, printable } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { keyspaceName, messageOf } from '@meridian/topology'
import { owedUndos } from '../faults/hook.ts'
import { abandonDrills } from '../faults/session.ts'
import { DRILL_ID } from '../run/preflight.ts'
import { removeWorkload } from '../workload/open-workload.ts'
import { regionPlaces } from '../workload/region-places.ts'
import { venueOf } from './drill-venue.ts'

export async function cleanup(context: CommandContext, isDry: boolean): Promise<void> {
  const { terminal, signal, options } = context
  const done: string[] = []
  const left: string[] = []
  const attempt = async (what: string, work: () => Promise<unknown>): Promise<void> => {
    if (isDry) return void left.push(what)
    try {
      terminal.note(what)
      await work()
      done.push(what)
    } catch (error) {
      signal.throwIfAborted()
      left.push(`${what}: ${messageOf(error)}`)
    }
  }
  const inCluster = async (): Promise<void> => {
    const places = await regionPlaces(context)
    await using connection = await connect(context, { need: 'nothing' })
    const { operations, control } = connection.client
    const call = { timeoutMs: options.timeoutMs, signal }
    const drills = (await persistently(context, () => operations.list(true, call))).filter(
      ({ kind }) => kind === 'drill',
    )
    for (const { operation } of drills.filter(({ ended }) => !ended))
      await attempt(`end drill ${operation}, and move its region's ranges back`, () => abandonDrills(context, places))
    // The servers delete a drill's keyspace, but not its rows in a database.
    const latest = drills.toSorted((a, b) => Number(a.startedWallMs - b.startedWallMs)).at(-1)
    if (latest !== undefined && !isDry)
      await removeWorkload(context, places, keyspaceName(latest.operation)).catch((error: unknown) => {
        signal.throwIfAborted()
        left.push(`the data of ${latest.operation}: ${messageOf(error)}`)
      })
    const { ranges } = await persistently(context, () => control.list(undefined, false, call))
    for (const id of new Set(ranges.map(({ keyspace }) => keyspace)))
      if (DRILL_ID.test(id) && !drills.some(({ operation, ended }) => operation === id && !ended))
        left.push(`keyspace ${id}. Unless a workload still runs, delete it: meridian workload remove ${id}`)
  }
  // First, because such a fault may keep the cluster out of reach.
  for (const owed of await owedUndos()) await attempt(owed.what, () => owed.run())
  let hasCluster = true
  try {
    hasCluster = (await venueOf(context)) !== 'new lab'
    if (hasCluster) await inCluster()
  } catch (error) {
    if (done.length + left.length === 0 || signal.aborted) throw error
    left.push(`whatever is in the cluster: ${messageOf(error)}`)
  }
  const nothing = hasCluster ? 'nothing is left of any drill' : 'no undo is owed; no cluster is named or running'
  terminal.show(
    () => ({ done, left }),
    () => {
      const lines = [...done.map((text) => `done: ${text}`), ...left.map((text) => `left: ${text}`)]
      return lines.length === 0 ? [nothing] : lines.map((line) => printable(line))
    },
  )
  if (left.length > 0) context.exitWith(EXIT_CODES.findings)
}
