import { EXIT_CODES, printable } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { formatMs } from '@meridian/topology'
import type { Labs } from '../faults/labs.ts'
import { readDrill } from '../file/read-drill.ts'
import { stepText } from '../file/step-kinds.ts'
import { Cluster } from '../run/cluster.ts'
import { stepFor } from '../run/play-step.ts'
import { obstaclesTo, predictionOf, refusalsOf, regionUnderTest, whatIf, whyNotInLab } from '../run/preflight.ts'
import { withWorkloadFor } from '../workload/choose-workload.ts'
import type { RunOptions } from './drill-run.ts'
import { labelOf, venueOf } from './drill-venue.ts'

export async function check(context: CommandContext, named: string, options: RunOptions, labs?: Labs): Promise<void> {
  const { terminal, signal } = context
  const { drill: written } = await readDrill(named, options.set)
  const venue = options.lab === true ? 'new lab' : await venueOf(context)
  const terms = {
    isLab: venue === 'new lab' || (venue === 'running lab' && labs !== undefined),
    acceptLoss: options.acceptLoss === true,
    isOwnLab: venue === 'new lab',
  }
  const obstacles = refusalsOf(written, terms)
  await using cluster = venue === 'new lab' ? undefined : await Cluster.open(context)
  const drill = await withWorkloadFor(context, written, cluster)
  const isKnown = cluster !== undefined && (terms.isLab || drill.region !== '$follower')
  const region = isKnown ? await regionUnderTest(context, drill, cluster) : undefined
  const predicted = cluster && region && predictionOf(await whatIf(cluster, region, signal))
  if (cluster && region) obstacles.push(...(await obstaclesTo(context, cluster, drill, region, terms)))
  const refusal = cluster && terms.isLab ? await whyNotInLab(cluster, signal) : undefined
  if (refusal !== undefined) obstacles.push(refusal)
  const tested = region ?? (drill.region.startsWith('$') ? '$region' : drill.region)
  const steps = drill.steps.map((step) =>
    stepText(stepFor(step, terms.isLab), (id) => (id === '$region' ? tested : id)),
  )
  const label = cluster === undefined ? null : labelOf(context, venue)
  const leastMs = predicted?.unavailableMs ?? null
  const conclusion =
    label === null
      ? 'The file is valid. No cluster is named or running, so names of regions are not checked.'
      : `It can begin now, in ${label}.`
  terminal.show(
    () => ({
      name: drill.name,
      cluster: label,
      region: region ?? null,
      workload: drill.workload.kind,
      steps,
      predictedRecoveryMs: leastMs,
      obstacles,
    }),
    () =>
      [
        `${drill.name}, with the workload ${drill.workload.kind}:`,
        ...steps.map((text, at) => `${String(at + 1).padStart(4)}. ${text}`),
        ...(leastMs === null ? [] : [`A loss of ${tested} would stop its writes for ${formatMs(leastMs)} or more.`]),
        ...(obstacles.length === 0 ? [conclusion] : ['It cannot begin:', ...obstacles.map((text) => `  ${text}`)]),
      ].map((line) => printable(line)),
  )
  if (obstacles.length > 0) context.exitWith(EXIT_CODES.findings)
}
