import { join } from 'node:path'
import type { AcceptedLoss } from '@meridian/history'
import { findPostgres } from '@meridian/postgres'
import { counted, formatMs, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { StartedFault } from '../faults/fault.ts'
import { stepText } from '../file/step-kinds.ts'
import type { OperationStep } from '../file/step-kinds.ts'
import { PATIENCE_MS } from '../wait-until.ts'
import { TABLE } from '../workload/postgres/ledger.ts'
import { lossOfFailover, lossOfPromotion } from './accepted-loss.ts'
import { transfer } from './moves.ts'
import { regionOf, roleOf } from './roles.ts'
import { runCommand } from './run-command.ts'
import type { Stage } from './stage.ts'

const REPEAT_AFTER_MS = 2000

/** Without a proof, the operation had nothing to do. */
interface Done extends Pick<StartedFault, 'hit' | 'proof'> {
  readonly region: RegionId
  readonly note?: string
  readonly accepted?: AcceptedLoss
}

/**
 * Resolves when the operation has succeeded. It is recorded like a fault that lasted for its last try, with the earlier refusals.
 *
 * @throws MeridianError the refusal; with `repeat`, the last one after five minutes
 */
export async function playOperation(stage: Stage, step: OperationStep, signal: AbortSignal): Promise<void> {
  const { recorder, context } = stage
  const { clock, terminal } = context
  const says = stepText(step, (text) => roleOf(stage, text))
  const untilMs = clock.nowMs() + PATIENCE_MS
  const refusals: string[] = []
  for (; ; await clock.sleep(REPEAT_AFTER_MS, signal)) {
    const t0 = recorder.now()
    try {
      const { note = '', ...done } = await tryOnce(stage, step, signal)
      // The observer records a transfer, which is no fault. Only its refusals would be missing.
      if (step.name === 'transfer' && refusals.length === 0) return
      const refused =
        refusals.length > 0 && `It was refused ${counted(refusals.length, 'time')}, at first so: ${refusals[0]}`
      const notes = [note, refused].filter(Boolean).join(' ')
      recorder.record({ kind: 'drill.fault', fault: step.name, says, whole: false, t0, on: t0, note: notes, ...done })
      return
    } catch (error) {
      signal.throwIfAborted()
      const isRefusal = isMeridianError(error) && error.code !== 'INTERNAL'
      if (!isRefusal || !step.with.repeat || clock.nowMs() > untilMs) throw error
      refusals.push(messageOf(error))
      terminal.note(`  ${says}: refused, and will be repeated: ${messageOf(error)}`)
    }
  }
}

async function tryOnce(stage: Stage, step: OperationStep, signal: AbortSignal): Promise<Done> {
  const { context, cluster, workload, inLab, regions } = stage
  const { keyspace } = workload.layout
  const home = regionOf(stage, '$home')
  const run = <Printed>(...args: string[]) => runCommand<Printed>(context, cluster.informant, args, signal)
  const unique = `drill_${context.now().getTime()}`
  switch (step.name) {
    case 'transfer': {
      const target = regionOf(stage, step.with.to)
      await transfer(stage, target, step.with.until, signal)
      return { region: regions.$region, hit: [], proof: `the transfer to ${target} has ${step.with.until}` }
    }
    case 'promote': {
      if (inLab === undefined) throw new Error('assertion: promote without a lab')
      const region = regionOf(stage, step.with.region)
      const { lose: loseMs = 0 } = step.with
      const accepted = loseMs > 0 && lossOfPromotion(stage, region)
      const { hit, note, proof } = await inLab({ kind: 'promote', region, loseMs }, 0, signal)
      return { region, hit, note, ...(proof && { proof }), ...(accepted && { accepted }) }
    }
    case 'fail-over': {
      const region = regionOf(stage, step.with.region)
      const lossAt = lossOfFailover(stage, region)
      const options = ['--yes', ...(step.with.poweredOff ? ['--powered-off'] : [])]
      const { takes } = await run<{ takes: { lossMs?: number }[] }>('region', 'failover', region, ...options)
      // The next step must not meet the takeover as it was before the command.
      await stage.observer.lookAtOperations(signal).catch(() => {})
      const proof = `a failover by hand took ${counted(takes.length, 'range')} from ${region}`
      return { region, hit: [], proof, accepted: lossAt(takes.map(({ lossMs }) => lossMs)) }
    }
    case 'move-home': {
      const to = step.with.to === undefined ? nextHome(stage, home) : regionOf(stage, step.with.to)
      // The workload's statements that the move would affect are what the drill is about.
      const { operation } = await run<{ operation: object | null }>('home', 'move', keyspace, '--to', to, '--force')
      const hasMoved = operation !== null && to !== home
      return { region: to, hit: [home, to], ...(hasMoved && { proof: `the home has moved from ${home} to ${to}` }) }
    }
    case 'migrate': {
      const psql = [join(findPostgres()[0].bin, 'psql'), '--no-psqlrc', '--quiet', '--set=ON_ERROR_STOP=1']
      const sql = `alter table ${TABLE} add column ${unique} text`
      const { databases, longestPauseMs } = await run<{ databases: string[]; longestPauseMs: number }>(
        'schema',
        'run',
        keyspace,
        '--yes',
        '--',
        ...psql,
        '--command',
        sql,
      )
      const proof = `${TABLE} has a new column, after a pause of ${formatMs(longestPauseMs)}`
      return { region: home, hit: databases, proof }
    }
    case 'restore-point': {
      const { targets, pausedMs } = await run<{ targets: { database: string }[]; pausedMs: number }>(
        'restore-point',
        'create',
        keyspace,
        unique,
      )
      const proof = `the restore point ${unique} was created in a pause of ${formatMs(pausedMs)}`
      return { region: home, hit: targets.map(({ database }) => database), proof }
    }
    case 'change-password': {
      if (workload.changePassword === undefined)
        throw new MeridianError('INVALID_ARGUMENT', 'this workload has no role of its own: use writes: all')
      await workload.changePassword(signal)
      return { region: home, hit: [], proof: "the workload's role has a new password" }
    }
  }
}

/** The region after the present home, in the order of the cluster. One without a fault is preferred. */
function nextHome({ cluster, faults }: Stage, home: RegionId): RegionId {
  const at = cluster.regions.indexOf(home)
  const others = [...cluster.regions.slice(at + 1), ...cluster.regions.slice(0, at)]
  return others.find((region) => faults.hitSince(region) === undefined) ?? others[0] ?? home
}
