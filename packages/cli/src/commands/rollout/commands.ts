import { Option } from 'commander'
import type { Command } from 'commander'
import type { Rollout } from '@meridian/protocol'
import { keyspaceOfSubject, MeridianError, operationId, subjectParts } from '@meridian/topology'
import { allPages } from '../../ask/all-pages.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { persistently } from '../../change/following.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { rolloutLines, rolloutListLines } from './print.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { addPolicyOptions, followRollout, policyOf, rolloutCalls } from './options.ts'
import type { PolicyOptions } from './options.ts'
import { showRolloutStatus } from './status.ts'
import type { StatusOptions } from './status.ts'

interface SteerOptions {
  readonly rollout?: string
  readonly dryRun?: boolean
  readonly wait?: boolean
}

const SUBJECT = [
  '<subject>',
  'schema/KEYSPACE or parameters/DOCUMENT',
  (text: string) => (subjectParts(text), text),
] as const

const VERBS = {
  pause: {
    method: 'pauseRollout',
    summary: 'Let no further wave begin.',
    description: 'No further wave or stage begins until "rollout resume". Targets finish the orders that they have.',
  },
  resume: {
    method: 'resumeRollout',
    summary: 'Continue a paused rollout.',
    description: 'Continues a paused rollout, and follows it. The soak time of the present wave begins again.',
  },
  retry: {
    method: 'retryRollout',
    summary: 'Try the failed targets again, and go on.',
    description:
      'The targets that failed try again; those that succeeded are not touched. Nodes that are down now are passed over, ' +
      'and catch up when they return. Then the rollout goes on, and the command follows it.',
  },
  rollback: {
    method: 'rollBackRollout',
    summary: 'Take all targets back to the active version.',
    description:
      'Takes every target back to the active version, also those that failed, and ends the rollout. It is refused after the ' +
      'gate: the way back is then a new version.',
  },
} as const

export function addRollout(program: Command): void {
  const group = program
    .command('rollout')
    .summary('Watch and steer the rollouts of schemas and parameters.')
    .description(
      'The servers bring a new version to a canary, then to one region after the other. One commit, the gate, makes it ' +
        'active. The commands "schema" and "parameters" make versions, and begin their rollouts.',
    )
  withExamples(
    group,
    'meridian rollout list',
    'meridian rollout status schema/shop',
    'meridian rollout retry schema/shop',
  )

  const listing = group
    .command('list')
    .summary('List the subjects with their last rollouts.')
    .description('Lists each schema and document with its active version and its last rollout.')
    .action((_: unknown, self: Command) => list(contextOf(self)))
  withExamples(listing, 'meridian rollout list')

  const status = group
    .command('status')
    .summary('Show a rollout by region, target or range.')
    .description(
      'Shows the active version, the last rollout, and what the targets have reported. Of more than 20 targets, it shows ' +
        'those that need attention. Exits with 6 if the rollout has halted, a target has failed, or a region does not answer.',
    )
    .argument(...SUBJECT)
    .option('--targets', 'list all targets')
    .addOption(new Option('--ranges', 'list the ranges of a schema, with their failed shards').conflicts('targets'))
    .option('--state <state>', 'list only targets or ranges in this state, such as failed')
    .action(async (subject: string, options: StatusOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      await showRolloutStatus(context, connection.client, subject, options)
    })
  withExamples(
    status,
    'meridian rollout status schema/shop',
    'meridian rollout status schema/shop --ranges --state failed',
  )

  const starting = group
    .command('start')
    .summary('Roll out a version that is stored already.')
    .description(
      'Begins the rollout of a stored version, and follows it. Without a digest, it is that of the last rollout: use this after ' +
        'a rollback. Exits with 4 if the rollout halts or fails. Ctrl-C ends only the following.',
    )
    .argument(...SUBJECT)
    .argument('[digest]', "the SHA-256 of the version's manifest")
  addPolicyOptions(starting)
    .option('--dry-run', 'only check that it could begin')
    .addOption(operationOption())
    .action((subject: string, digest: string | undefined, options: StartOptions, self: Command) =>
      start(contextOf(self), subject, digest, options),
    )
  withExamples(starting, 'meridian rollout start schema/shop --soak 5m --first eu-west')

  for (const [verb, { method, summary, description }] of Object.entries(VERBS)) {
    const command = group
      .command(verb)
      .summary(summary)
      .description(description)
      .argument(...SUBJECT)
      .option('--rollout <id>', 'refuse unless this is the last rollout of the subject', operationId)
      .option('--dry-run', 'only check that it is possible')
      .action((subject: string, options: SteerOptions, self: Command) =>
        steer(contextOf(self), method, subject, options),
      )
    if (verb !== 'pause') command.option('--no-wait', 'return at once')
    withExamples(command, `meridian rollout ${verb} schema/shop`)
  }
}

async function list(context: CommandContext): Promise<void> {
  await using connection = await connect(context, { need: 'nothing' })
  const calls = rolloutCalls(context, connection.client)
  const pages = await allPages(context, (page) => calls.listRollouts({ kind: '', ...page }))
  const rollouts = pages.flatMap((page) => page.rollouts)
  context.terminal.show(
    () => ({ rollouts }),
    () =>
      rollouts.length === 0 ? ['nothing has been rolled out'] : rolloutListLines(rollouts, context.terminal.layout),
  )
}

type StartOptions = PolicyOptions & MutationOptions & { readonly dryRun?: boolean }

async function start(
  context: CommandContext,
  subject: string,
  given: string | undefined,
  options: StartOptions,
): Promise<void> {
  const { dryRun = false } = options
  await using connection = await connect(context, { need: 'nothing' })
  const { client } = connection
  const calls = rolloutCalls(context, client)
  const { rollout: last } = await calls.getRollout({ ...subjectParts(subject), withRegions: false, local: false })
  if (given === undefined && last?.checkOnly === true)
    throw new MeridianError(
      'ROLLOUT_STOPPED',
      `the last version of ${subject} was only checked. To roll it out: meridian ${subjectParts(subject).kind} apply`,
    )
  const digest = given ?? last?.wanted?.digest
  if (digest === undefined)
    throw new MeridianError('OPERATION_UNKNOWN', `${subject} has had no rollout: name the digest of a version`)
  const request = {
    ...subjectParts(subject),
    digest,
    pool: last?.nodes === true && keyspaceOfSubject(subject) === undefined ? last.pool : undefined,
    policy: policyOf(options),
    oneStep: false,
    checkOnly: false,
    hints: {},
    validateOnly: dryRun,
    reason: context.options.reason,
    requester: requester(),
  }
  const ask = (operation: string) => persistently(context, () => calls.startRollout({ ...request, operation }))
  const { operation: job, rollout } = dryRun ? await ask('') : (await mutate(context, options, ask)).result
  const isFollowed = job !== undefined && options.wait
  show(
    context,
    isFollowed ? await followRollout(context, client, subject, job.operation) : rollout,
    job !== undefined || rollout?.operation === '',
    dryRun,
  )
}

async function steer(
  context: CommandContext,
  method: (typeof VERBS)[keyof typeof VERBS]['method'],
  subject: string,
  { rollout: meant = '', dryRun = false, wait = false }: SteerOptions,
): Promise<void> {
  await using connection = await connect(context, { need: 'nothing' })
  const { client } = connection
  const request = { ...subjectParts(subject), rollout: meant, validateOnly: dryRun, reason: context.options.reason }
  const { rollout, changed } = await rolloutCalls(context, client)[method](request)
  const isFollowed = wait && !dryRun && rollout?.state === 'running'
  const goal = rollout?.stage === 'revert' ? 'aborted' : 'done'
  show(
    context,
    isFollowed ? await followRollout(context, client, subject, rollout.operation, goal) : rollout,
    changed,
    dryRun,
  )
}

function show({ terminal }: CommandContext, rollout: Rollout | undefined, changed: boolean, dryRun: boolean): void {
  terminal.show(
    () => ({ rollout: rollout ?? null, changed, dryRun }),
    () => (rollout === undefined ? [] : rolloutLines(rollout, changed && dryRun)),
  )
  if (!changed) terminal.note('nothing to do: it is so already')
  else if (dryRun) terminal.note(DRY_RUN_NOTE)
}
