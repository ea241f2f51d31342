import type { Command } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import type { FailOverRegionResponse, Operation } from '@meridian/protocol'
import { EXIT_CODES } from '@meridian/protocol'
import { counted, MeridianError, operationId, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import { LOOK_EVERY_MS, persistently } from '../../change/following.ts'
import { operationJson, operationPage, operationSubject, phaseText } from '../../print/operations.ts'
import { isFree, plannedLines, plannedOf } from '../../print/planned.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'
import { costLines, tenantLines } from './failover-cost.ts'
import { candidateLines, takesJson } from './print-candidates.ts'

interface FailoverOptions {
  readonly dryRun?: boolean
  readonly poweredOff?: boolean
  readonly evenStranded?: boolean
  readonly evenAlive?: boolean
  readonly to?: RegionId
  readonly yes?: boolean
}

export function addRegionFailover(group: Command): void {
  const command = group
    .command('failover')
    .summary('Take over the ranges of a lost region by hand.')
    .description(
      'Says what a failover will cost and asks. Then it ends the lease of the region, and gives each range to the standby with the most writes. ' +
        'Writes that this standby has not copied are lost; the old region keeps these writes in quarantine when it ' +
        'returns. Two regions have to confirm that none of its processes answers. Exits with 6 when ranges are left.',
    )
    .argument('<region>', 'the lost region', regionId)
    .option('--dry-run', 'only show the standbys of each range, where it would go, and what prevents it')
    .option('--to <region>', 'give this standby all ranges that it copies, even if another has more writes', regionId)
    .option('--powered-off', 'you confirm that nothing in the region runs: do not wait for its lease or budget')
    .option('--even-stranded', 'proceed even if no region can take some of the ranges')
    .option('--even-alive', 'proceed even if the region may still run; has no effect with --powered-off')
    .option('--yes', 'do not ask to type the name of the region')
    .action(async (region: RegionId, options: FailoverOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'regions', awayFrom: region })
      await failover(context, connection.client, region, options)
    })
  withExamples(
    command,
    'meridian region failover us-east --dry-run',
    'meridian region failover us-east --to eu-west',
    'meridian region failover us-east --powered-off --reason "fire" --yes',
  )
}

async function failover(
  context: CommandContext,
  client: MeridianClient,
  region: RegionId,
  options: FailoverOptions,
): Promise<void> {
  const { terminal, clock, signal } = context
  const { operations } = client
  const { poweredOff = false, evenStranded = false, evenAlive = false, to } = options
  const { reason } = context.options
  const ask = (dryRun: boolean): Promise<FailOverRegionResponse> =>
    operations.failOver(
      region,
      { reason, poweredOff, evenStranded, evenAlive, target: to, dryRun },
      callOptions(context),
    )

  const { takes, candidates, refusal } = await ask(true)
  const plan = plannedOf(takes)
  if (to !== undefined && candidates.length === 0 && plan.some(({ target }) => target !== undefined))
    throw new MeridianError('VERSION_MISMATCH', 'the server is too old for --to. Upgrade it, or leave out --to')
  const tenants = terminal.json ? [] : await tenantLines(context, client, region, plan)
  const cost = costLines(region, plan, context.now().getTime())
  const planLines = (): string[] => [
    ...plannedLines(plan, terminal.layout),
    ...candidateLines(plan, candidates, terminal.layout),
    ...(tenants.length + cost.length > 0 ? ['', ...tenants, ...cost] : []),
  ]
  if (options.dryRun === true) {
    terminal.show(() => ({ takes: takesJson(plan, candidates), refusal: refusal || null }), planLines)
    if (refusal !== '') terminal.note(refusal)
    if (refusal !== '' || !plan.every(isFree)) context.exitWith(EXIT_CODES.findings)
    return
  }
  if (refusal !== '') throw new MeridianError('REGION_BUSY', refusal)
  if (!terminal.json) terminal.printAll([...planLines(), ''])
  const wait = poweredOff
    ? 'The takeover does not wait for its lease.'
    : 'The takeover waits for its lease and its budget to end.'
  const question = `${region} loses ${counted(plan.length, 'range')} and all writes that the chosen standbys have not copied. ${wait}`
  await confirm(context, options.yes ?? false, question, region)

  const { operation: begun } = await ask(false)
  if (begun === undefined) throw new MeridianError('INTERNAL', 'a failover was answered without an operation')
  const id = operationId(begun.operation)
  terminal.note(`operation ${id}`)
  let said = ''
  const onWait = (now: Operation): void => {
    const line = `${phaseText(now.phase)}: ${operationSubject(now)}${now.note === '' ? '' : `; ${now.note}`}`
    // The note says what the takeover waits for. The count of ranges changes too often for a line each.
    const news = `${now.phase} ${now.note}`
    if (news !== said) terminal.note(line)
    said = news
    terminal.progress(line)
  }
  const look = () => persistently(context, () => operations.get(id, callOptions(context)))
  let seen: Operation
  try {
    seen = await pollUntil(look, ({ ended }) => ended, { clock, signal, everyMs: LOOK_EVERY_MS, first: begun, onWait })
  } catch (error) {
    terminal.note(`the takeover goes on; watch it: meridian ops show ${id}`)
    throw error
  }
  terminal.show(
    () => ({ operation: operationJson(seen), takes: takesJson(plan, candidates) }),
    () => operationPage(seen, context.now().getTime(), terminal.layout),
  )
  terminal.note(`writes that the standbys lacked stay in ${region}. When it is back: meridian quarantine list`)
  terminal.note(`${region} may own no ranges, even when it comes back, until: meridian region return ${region}`)
  if (seen.phase !== 'done' || seen.left > 0) context.exitWith(EXIT_CODES.findings)
}
