import type { Command } from 'commander'
import type { CallsOf } from '@meridian/client'
import { JobServiceDefinition } from '@meridian/protocol'
import type { BackupPlace } from '@meridian/protocol'
import { operationId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { persistently } from '../../change/following.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { backupPlaceJson, backupPlaceLines } from './print-places.ts'
import { operationJson } from '../../print/operations.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { wholeNumber } from '../../input/whole-number.ts'
import { untilDone } from '../ops/wait.ts'
import { callOptions } from '../../change/range-results.ts'

const PLACE = 'name of the place'
const DRY_RUN = 'only check the change, and show its result'

interface DryRun {
  readonly dryRun?: boolean
}

/** The commands for backups that the servers make. */
export function addBackupJobs(backup: Command): void {
  addStart(backup)
  const place = backup
    .command('place')
    .summary('Set the buckets to which the servers make backups.')
    .description(
      'A place is a bucket with a name and a region. The servers of that region make its backups. They read the endpoint and ' +
        'the credentials from /etc/meridian/backup-places/NAME.env, and the key of an encrypted place from NAME.key beside it.',
    )
  withExamples(place, 'meridian backup place set main s3://my-bucket/meridian --in eu-west')
  addPlaceSet(place)
  addShow(place, 'list', 'List the places, with their last good backups.', () => true)
  addPlaceRemove(place)
  const schedule = backup
    .command('schedule')
    .summary('Let the servers make backups regularly.')
    .description('Each place can have one schedule, with its retention and the age at which its backups are overdue.')
  withExamples(schedule, 'meridian backup schedule set main --every 24h --at 03:00 --keep 14')
  addScheduleSet(schedule)
  addShow(schedule, 'show', 'Show the places that have a schedule.', (each) => each.schedule !== undefined)
  addScheduleRemove(schedule)
}

/** One call that is safe to repeat. */
async function ask<T>(
  context: CommandContext,
  call: (jobs: CallsOf<typeof JobServiceDefinition>) => Promise<T>,
): Promise<T> {
  await using connection = await connect(context, { need: 'nothing' })
  return await persistently(context, () => call(connection.client.calls.of(JobServiceDefinition, callOptions(context))))
}

function addStart(backup: Command): void {
  const command = backup
    .command('start')
    .summary('Let the servers make and verify a backup.')
    .description(
      'Starts a job that makes a backup to a place, and verifies it. It goes on without this command, and without the server ' +
        'that began it. Retention never deletes such a backup. Exits with 4 if the job fails or is aborted.',
    )
    .argument('<place>', PLACE)
    .option('--without <region...>', 'leave out regions that are gone')
    .option('--dry-run', 'only check the place, and that a server can list its bucket')
    .option('--no-wait', 'return when the job has begun')
    .addOption(operationOption())
    .action(
      async (
        place: string,
        options: MutationOptions & DryRun & { without?: string[]; wait: boolean },
        self: Command,
      ) => {
        const context = contextOf(self)
        const { dryRun = false, without = [] } = options
        await using connection = await connect(context, { need: dryRun ? 'regions' : 'nothing' })
        const { calls, operations } = connection.client
        const jobs = calls.of(JobServiceDefinition, callOptions(context))
        const request = { place, without, validateOnly: dryRun, reason: context.options.reason, requester: requester() }
        const begin = (operation: string) => persistently(context, () => jobs.startBackup({ ...request, operation }))
        const answer = dryRun
          ? await jobs.startBackup({ ...request, operation: '' })
          : (await mutate(context, options, begin)).result
        const { url, restrictedKeyspaces } = answer
        let job = answer.operation
        if (job !== undefined && options.wait) job = await untilDone(context, operations, operationId(job.operation))
        const { places = [] } = job?.ended === true ? await persistently(context, () => jobs.listBackupPlaces({})) : {}
        const good = places.find(({ lastGood }) => lastGood?.operation === job?.operation)?.lastGood
        const leftOut = restrictedKeyspaces.map(
          (keyspace) => `left out because of their residency: ranges of ${keyspace}`,
        )
        context.terminal.show(
          () => ({ place, url, dryRun, restrictedKeyspaces, job: job ? operationJson(job) : null, made: good ?? null }),
          () => {
            if (job === undefined) return [`a server can list ${url}`, ...leftOut].map(printable)
            return (job.ended ? [job.note] : [`begun: meridian ops wait ${job.operation}`, ...leftOut]).map(printable)
          },
        )
        if (dryRun) context.terminal.note(DRY_RUN_NOTE)
      },
    )
  withExamples(command, 'meridian backup start main --dry-run', 'meridian backup start main')
}

function showPlace(context: CommandContext, place: BackupPlace | undefined, dryRun: boolean): void {
  const { terminal } = context
  terminal.show(
    () => ({ dryRun, place: place ? backupPlaceJson(place) : null }),
    () => (place ? backupPlaceLines(place, context.now().getTime(), terminal.layout) : []),
  )
  if (dryRun) terminal.note(DRY_RUN_NOTE)
}

function showRemoval({ terminal }: CommandContext, what: string, removed: boolean, dryRun: boolean): void {
  const done = `${what} ${dryRun ? 'would be' : 'is'} removed; its backups stay in the bucket`
  terminal.show(
    () => ({ dryRun, removed }),
    () => [printable(removed ? done : `nothing to do: ${what} does not exist`)],
  )
  if (dryRun) terminal.note(DRY_RUN_NOTE)
}

interface PlaceOptions extends DryRun {
  readonly in: string
  readonly encrypted?: boolean
  readonly leaveOutRestricted?: boolean
}

function addPlaceSet(group: Command): void {
  const command = group
    .command('set')
    .summary('Add or change a place.')
    .description(
      'Adds a place, or replaces its bucket, region and options. Its schedule stays. Then try it: backup start --dry-run.',
    )
    .argument('<place>', PLACE)
    .argument('<url>', 's3://BUCKET/PREFIX')
    .requiredOption('--in <region>', 'the region whose servers make the backups; the data counts as stored there')
    .option('--encrypted', 'encrypt with the key file of the place on the servers')
    .option('--leave-out-restricted', 'leave out ranges whose residency does not allow the region, instead of failing')
    .option('--dry-run', DRY_RUN)
    .action(async (place: string, url: string, options: PlaceOptions, self: Command) => {
      const context = contextOf(self)
      const { in: region, encrypted = false, leaveOutRestricted = false, dryRun = false } = options
      const request = { place, url, region, encrypted, leaveOutRestricted, validateOnly: dryRun }
      showPlace(context, (await ask(context, (jobs) => jobs.setBackupPlace(request))).place, dryRun)
    })
  withExamples(command, 'meridian backup place set main s3://my-bucket/meridian --in eu-west')
}

function addShow(group: Command, name: string, summary: string, isShown: (place: BackupPlace) => boolean): void {
  const command = group
    .command(name)
    .summary(summary)
    .description(`${summary} A backup is good if a job has verified it.`)
    .action(async (_: unknown, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      const places = (await ask(context, (jobs) => jobs.listBackupPlaces({}))).places.filter(isShown)
      terminal.show(
        () => ({ places: places.map(backupPlaceJson) }),
        () =>
          places.length === 0
            ? [`none; see: meridian backup ${group.name()} set --help`]
            : places.flatMap((place) => backupPlaceLines(place, context.now().getTime(), terminal.layout)),
      )
    })
  withExamples(command, `meridian backup ${group.name()} ${name}`)
}

function addPlaceRemove(group: Command): void {
  const command = group
    .command('remove')
    .summary('Remove a place and its schedule.')
    .description(
      'Removes a place and its schedule. Its backups stay in the bucket, and no later schedule deletes them.',
    )
    .argument('<place>', PLACE)
    .option('--dry-run', DRY_RUN)
    .action(async (place: string, { dryRun = false }: DryRun, self: Command) => {
      const context = contextOf(self)
      const { removed } = await ask(context, (jobs) => jobs.removeBackupPlace({ place, validateOnly: dryRun }))
      showRemoval(context, `the place ${place}`, removed, dryRun)
    })
  withExamples(command, 'meridian backup place remove main')
}

interface ScheduleOptions extends DryRun {
  readonly every: string
  readonly at?: string
  readonly keep: number
  readonly maxAge?: string
}

function addScheduleSet(group: Command): void {
  const command = group
    .command('set')
    .summary('Set the schedule and the retention of a place.')
    .description(
      'The servers make a backup in each period, in the folder "scheduled" of the place. A new schedule makes its first one at ' +
        'once. After each good backup, they delete older ones of this schedule, and no others.',
    )
    .argument('<place>', PLACE)
    .requiredOption('--every <duration>', 'the period, from 10m to 720h')
    .option('--at <time>', 'a time of day in UTC at which a period begins (default: 00:00)')
    .requiredOption('--keep <n>', 'number of scheduled backups that stay', (text) =>
      wholeNumber('--keep', text, 1, 1000),
    )
    .option('--max-age <duration>', 'overdue when the last good backup is older (default: two periods)')
    .option('--dry-run', DRY_RUN)
    .action(async (place: string, options: ScheduleOptions, self: Command) => {
      const context = contextOf(self)
      const { every, at = '', keep, maxAge = '', dryRun = false } = options
      const request = { place, every, at, keep, maxAge, validateOnly: dryRun }
      showPlace(context, (await ask(context, (jobs) => jobs.setBackupSchedule(request))).place, dryRun)
    })
  withExamples(command, 'meridian backup schedule set main --every 24h --at 03:00 --keep 14')
}

function addScheduleRemove(group: Command): void {
  const command = group
    .command('remove')
    .summary('Remove the schedule of a place.')
    .description('Ends the schedule of a place, with its retention and its alert. The backups stay in the bucket.')
    .argument('<place>', PLACE)
    .option('--dry-run', DRY_RUN)
    .action(async (place: string, { dryRun = false }: DryRun, self: Command) => {
      const context = contextOf(self)
      const { removed } = await ask(context, (jobs) => jobs.removeBackupSchedule({ place, validateOnly: dryRun }))
      showRemoval(context, `the schedule of ${place}`, removed, dryRun)
    })
  withExamples(command, 'meridian backup schedule remove main')
}
