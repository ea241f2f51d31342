import type { MeridianClient } from '@meridian/client'
import { EXIT_CODES } from '@meridian/protocol'
import type { RolloutCounts, RolloutRangeStatus, RolloutTargetStatus } from '@meridian/protocol'
import { MeridianError, subjectParts } from '@meridian/topology'
import { allPages } from '../../ask/all-pages.ts'
import { isUnderWay, rangeLines, regionLines, rolloutLines, targetLines } from './print.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { haltAdvice, rolloutCalls } from './options.ts'

/** Targets that are shown unasked. Of more, only so many that need attention. */
const TARGETS_SHOWN = 20
const ATTENTION = ['failed', 'silent', 'working', 'absent'] as const

export interface StatusOptions {
  readonly targets?: boolean
  readonly ranges?: boolean
  readonly state?: string
}

type Client = Pick<MeridianClient, 'calls' | 'operations'>

/** Shows a rollout with its regions and targets. The command exits with 6 if something needs attention. */
export async function showRolloutStatus(
  context: CommandContext,
  client: Client,
  subject: string,
  options: StatusOptions = {},
): Promise<void> {
  const { terminal } = context
  const { state = '' } = options
  const calls = rolloutCalls(context, client)
  const named = subjectParts(subject)
  const { rollout, regions } = await calls.getRollout({ ...named, withRegions: true, local: false })
  if (rollout === undefined)
    throw new MeridianError('OPERATION_UNKNOWN', `${subject} has had no rollout. See: meridian rollout list`)
  const count = (of: keyof RolloutCounts): number => regions.reduce((sum, { counts }) => sum + (counts?.[of] ?? 0), 0)
  const total = ([...ATTENTION, 'done', 'waiting', 'reading'] as const).reduce((sum, each) => sum + count(each), 0)

  let [targets, ranges]: [RolloutTargetStatus[], RolloutRangeStatus[]] = [[], []]
  const isWhole = options.targets === true || state !== '' || total <= TARGETS_SHOWN
  if (options.ranges === true) {
    const pages = await allPages(context, (page) => calls.listRolloutRanges({ ...named, state, ...page }))
    ranges = pages.flatMap((page) => page.ranges)
  } else if (isWhole) {
    const pages = await allPages(context, (page) => calls.listRolloutTargets({ ...named, state, ...page }))
    targets = pages.flatMap((page) => page.targets)
  } else {
    for (const each of ATTENTION.filter(count)) {
      const pageSize = TARGETS_SHOWN - targets.length
      if (pageSize === 0) break
      targets.push(...(await calls.listRolloutTargets({ ...named, state: each, pageSize, pageToken: '' })).targets)
    }
  }

  const { layout } = terminal
  terminal.show(
    () => ({ rollout, regions, ...(options.ranges === true ? { ranges } : { targets }) }),
    () => [
      ...rolloutLines(rollout),
      '',
      ...regionLines(regions, layout),
      ...(targets.length === 0 ? [] : ['', ...targetLines(targets, layout)]),
      ...(ranges.length === 0 ? [] : ['', ...rangeLines(ranges, layout)]),
    ],
  )
  if (!isWhole && options.ranges !== true)
    terminal.note(`all ${total} targets: meridian rollout status ${subject} --targets`)
  if (rollout.state === 'halted') terminal.note(printable(haltAdvice(rollout)))
  const isUnfinished = rollout.stage === 'active' && !isUnderWay(rollout)
  if (isUnfinished) terminal.note(`the active version is unfinished. Finish it: meridian rollout start ${subject}`)
  const hasFailed = rollout.state === 'failed' && !rollout.checkOnly
  if (
    rollout.state === 'halted' ||
    isUnfinished ||
    hasFailed ||
    count('failed') > 0 ||
    regions.some(({ error }) => error !== '')
  )
    context.exitWith(EXIT_CODES.findings)
}
