import type { Command } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { RolloutServiceDefinition } from '@meridian/protocol'
import type { Rollout, RolloutPolicy } from '@meridian/protocol'
import { MeridianError, operationId, regionId, subjectParts, textBatches } from '@meridian/topology'
import { persistently } from '../../change/following.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

const LOOK_EVERY_MS = 250
/** While a stage lasts, so many working targets are asked so often what they do. */
const [PROGRESS_TARGETS, PROGRESS_EVERY_MS] = [5, 3000]

type Client = Pick<MeridianClient, 'calls' | 'operations'>

export interface PolicyOptions {
  readonly soak?: string
  readonly maxFailures?: number
  readonly patience?: string
  readonly autoRollback?: boolean
  readonly first?: readonly string[]
  readonly wait: boolean
}

/** The options of every command that begins a rollout. */
export const addPolicyOptions = (command: Command): Command =>
  command
    .option('--soak <duration>', 'how long a wave must stay healthy before the next one; default: 10s')
    .option('--max-failures <percent>', 'share of failed targets up to which the waves go on; default: 0', percent)
    .option('--patience <duration>', 'how long to wait for a silent target or region; default: 30s')
    .option('--auto-rollback', 'take the version back instead of halting')
    .option('--first <regions>', 'regions that come first, with commas; the canary is in the first', (text) =>
      text.split(',').map(regionId),
    )
    .option('--no-wait', 'return when it has begun')

function percent(text: string): number {
  const value = /^\d{1,3}(\.\d{1,4})?%?$/.test(text) ? Number.parseFloat(text) : Infinity
  if (value <= 100) return value
  throw new MeridianError('INVALID_ARGUMENT', `${JSON.stringify(text)} is no percentage from 0 to 100, such as 0.5`)
}

export const policyOf = ({
  soak = '',
  maxFailures = 0,
  patience = '',
  autoRollback = false,
  first = [],
}: Omit<PolicyOptions, 'wait'>): RolloutPolicy => ({
  soak,
  maxFailurePercent: maxFailures,
  patience,
  autoRollback,
  regions: [...first],
})

export const rolloutCalls = (context: CommandContext, { calls }: Pick<Client, 'calls'>) =>
  calls.of(RolloutServiceDefinition, callOptions(context))

/** Stores the texts and manifests of new versions in the region of the client. */
export async function putTexts(context: CommandContext, client: Client, texts: Iterable<Buffer>): Promise<void> {
  for (const batch of textBatches(texts))
    await persistently(context, () => rolloutCalls(context, client).putTexts({ texts: batch, validateOnly: false }))
}

export function haltAdvice({ subject, stage, operation }: Rollout): string {
  const retry = `Remove the cause, then: meridian rollout retry ${subject}`
  if (stage === 'expand') return `${retry}. Or take it back: meridian rollout rollback ${subject}`
  const blocks =
    stage !== 'revert' && subject.startsWith('schema/') ? ', and refuses transfers until it is finished' : ''
  return `${retry}. Giving up leaves the targets different${blocks}: meridian ops abort ${operation}`
}

const statusCommand = (subject: string): string => `meridian ${subject.replace('/', ' status ')}`

/**
 * Follows a rollout, and prints a line for each wave and stage, and what slow targets do. It waits through a pause.
 *
 * @param goal `aborted` for a rollback
 * @throws MeridianError ROLLOUT_STOPPED if it halts, or ends otherwise
 */
export async function followRollout(
  context: CommandContext,
  client: Client,
  subject: string,
  operation: string,
  goal: 'done' | 'aborted' = 'done',
): Promise<Rollout | undefined> {
  const { terminal, clock, signal } = context
  const present = () =>
    persistently(context, () =>
      rolloutCalls(context, client).getRollout({ ...subjectParts(subject), withRegions: false, local: false }),
    )
  let [askedMs, said] = [clock.nowMs(), new Set<string>()]
  const tellProgress = async (): Promise<void> => {
    const request = { ...subjectParts(subject), state: 'working', pageSize: PROGRESS_TARGETS, pageToken: '' }
    // It is only a note, and the next look tells whether the servers answer.
    const page = await rolloutCalls(context, client)
      .listRolloutTargets(request)
      .catch(() => undefined)
    const lines = page?.targets.flatMap(
      ({ target, progress }) => (progress && printable(`  ${target}: ${progress}`)) || [],
    )
    for (const line of lines ?? []) if (!said.has(line)) terminal.note(line)
    ;[askedMs, said] = [clock.nowMs(), new Set(lines ?? said)]
  }
  try {
    for (let told = ''; ; await clock.sleep(LOOK_EVERY_MS, signal)) {
      const { phase, note, ended } = await persistently(context, () =>
        client.operations.get(operationId(operation), callOptions(context)),
      )
      if (phase === goal) return (await present()).rollout
      const line = printable(`${phase}: ${note}`)
      const details = { operation, phase }
      if (ended)
        throw new MeridianError(
          'ROLLOUT_STOPPED',
          `the rollout of ${subject} ended as ${line}. See: ${statusCommand(subject)}`,
          { details },
        )
      if (phase === 'halted') {
        const { rollout } = await present()
        // The server that showed the job may have been behind a retry.
        if (rollout?.state !== 'halted') continue
        throw new MeridianError('ROLLOUT_STOPPED', `the rollout of ${subject} has ${line}. ${haltAdvice(rollout)}`, {
          details,
        })
      }
      if (line !== told) {
        terminal.note(line)
        askedMs = clock.nowMs()
      } else if (clock.nowMs() - askedMs >= PROGRESS_EVERY_MS) await tellProgress()
      told = line
    }
  } catch (error) {
    if (signal.aborted) terminal.note(`it goes on; see: meridian rollout status ${subject}`)
    throw error
  }
}
