import { join } from 'node:path'
import { loadTopology, parseTopology, withoutHost } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import { checkMayLeave, enrolledMachines, findMachine, machinesIn, unenroll } from '@meridian/deploy/certs'
import { changeTopology, readTopology } from '@meridian/operations'
import { isMeridianError, regionId } from '@meridian/topology'
import { connect } from '../../connection/connection.ts'
import { REGIONS, STATE } from '../../paths.ts'
import type { CommandContext } from '../../program/program.ts'
import { endAccess } from '../certs/end-access.ts'
import { asOperator } from '../cluster/cluster-context.ts'
import { misused } from '../cluster/setup.ts'
import type { SetupOutcome } from '../cluster/setup.ts'
import { asStateOwner, TOPOLOGY_FILE } from '../cluster/this-machine.ts'
import { warnOfLeftBehind } from '../region/left-behind.ts'
import { removeRegion } from '../region/remove.ts'
import { runPlan } from './plan.ts'
import type { PlanOptions } from './plan.ts'

export interface RemoveOptions extends PlanOptions {
  readonly keepRoot?: boolean
  readonly wait: number
}

export async function runRemove(command: CommandContext, typed: string, options: RemoveOptions): Promise<void> {
  const { first, names } = await enrolledMachines(STATE)
  const context = asOperator(
    command,
    await loadTopology(join(REGIONS, 'topology.yaml')),
    regionId(first.split('/')[0] ?? ''),
  )
  await using connection = await connect(context, { need: 'map' })
  const { client } = connection
  await runPlan(context, options, 'remove', async () => {
    const { text } =
      (await readTopology(client)) ??
      misused('the cluster has no topology record. Use "meridian region remove" and "meridian certs revoke"')
    const topology = parseTopology(text, TOPOLOGY_FILE)
    const machine = fullName(topology, names, typed)
    if (machine === first)
      misused(
        `${first} is the first machine, which keeps the root's key, and cannot be removed. First run "meridian machine promote" on another`,
      )
    await checkMayLeave(STATE, topology, machine, context.signal)
    const [id = '', host = ''] = machine.split('/')
    const region = regionId(id)
    const regionStays = machinesIn(topology).some(
      (each) => each.region.id === region && each.machine.folder !== machine,
    )

    /** @returns the steps */
    const leave = async (dryRun: boolean): Promise<readonly string[]> => {
      if (!regionStays) {
        // A join may have stopped before the cluster knew its region.
        return removeRegion(context, client, region, dryRun).catch((error: unknown) => {
          if (isMeridianError(error, 'REGION_UNKNOWN')) return []
          throw error
        })
      }
      if (withoutHost(text, region, host) === text) return []
      if (!dryRun) await changeTopology(client, (now = text) => withoutHost(now, region, host))
      return [`${machine} is no longer in the topology`]
    }
    const isEnrolled = names.includes(machine)
    const revokes = isEnrolled && options.keepRoot !== true
    const steps = [
      ...(await leave(true)),
      ...(isEnrolled ? [`${machine} is no longer enrolled`] : []),
      ...(revokes ? ['a new root ends its access: etcd and NATS restart, and certs/ needs a new backup'] : []),
    ]
    if (steps.length === 0) misused(`the cluster has no machine ${typed}. It has: ${names.join(', ')}`)
    const leftBehind = regionStays ? {} : await warnOfLeftBehind(context, client, region)
    const carryOut = async (): Promise<SetupOutcome> => {
      await leave(false)
      await asStateOwner(() => unenroll(STATE, [machine]))
      const removed = `${machine} is removed. Run this there: meridian machine reset`
      if (revokes) {
        const { lines, pending } = await endAccess(context, STATE, machine, options.wait)
        return { state: pending === null ? 'done' : 'needs-keepers', lines: [removed, ...lines] }
      }
      const kept = `Until then it still has access. If you cannot reset it, run: meridian certs revoke ${machine}`
      return { state: 'done', lines: [removed, ...(isEnrolled ? [kept] : [])] }
    }
    return { machine, address: findMachine(topology, machine)?.machine.address, steps, ...leftBehind, carryOut }
  })
}

/** The name of a region stands for its only machine. */
function fullName(topology: Topology, enrolled: readonly string[], typed: string): string {
  const all = new Set([...enrolled, ...machinesIn(topology).map(({ machine }) => machine.folder)])
  const meant = [...all].filter((name) => name.startsWith(`${typed}/`))
  if (meant.length > 1)
    misused(`name one of ${meant.join(', ')}, or remove them all with "meridian region remove ${typed}"`)
  return meant[0] ?? typed
}
