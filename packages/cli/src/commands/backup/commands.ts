import { parseTimestamp } from '@meridian/hlc'
import type { BackupFiles, Manifest, RestoredConfiguration } from '@meridian/operations'
import { BackupServiceDefinition, EXIT_CODES } from '@meridian/protocol'
import { counted, formatKey, MeridianError, regionId } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { InvalidArgumentError, Option } from 'commander'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { tableLines } from '../../print/table.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { addBackupJobs } from './jobs.ts'

export function addBackupCommand(program: Command): void {
  const backup = program
    .command('backup')
    .summary('Copy a running cluster to a folder or to S3.')
    .description(
      'Makes and checks backups: the map of all regions at one moment, and the data of every shard. They are in a folder, or in ' +
        'a bucket of S3-compatible storage: s3://BUCKET/PREFIX. What did not change since the backup before takes no space again. ' +
        'For S3, set AWS_REGION or AWS_ENDPOINT_URL. Credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a ' +
        'profile, or the role of the machine. With start, place and schedule, the servers make the backups.',
    )
  withExamples(backup, 'meridian backup create --to /srv/backups', 'meridian backup list s3://my-bucket/meridian')
  addCreate(backup)
  addList(backup)
  addVerify(backup)
  addPrune(backup)
  addRestore(backup)
  addBackupJobs(backup)
}

function addCreate(backup: Command): void {
  const command = backup
    .command('create')
    .summary('Make a backup while the cluster runs.')
    .description(
      'Makes a backup. It has every write that was acknowledged before the command started. Each shard is copied for ' +
        'itself, so later writes may be in it for one shard and not for another. An interrupted backup stays incomplete, ' +
        'and the next complete one removes it. Exits with 6 when the backup is stored and lacks the data of a range.',
    )
    .requiredOption('--to <place>', PLACE)
    .option('--without <region...>', 'leave out regions that are gone, and the ranges that nobody took over from them')
    .addOption(keyOption())
    .action(async (given: { to: string; without?: string[]; keyFile?: string }, self: Command) => {
      const { to, without = [], keyFile } = given
      const context = contextOf(self)
      const { terminal, clock, signal, options } = context
      const { createBackup, readSecret, placeOf } = await import('@meridian/operations')
      const place = placeOf(to, context)
      const secret = await readSecret(keyFile)
      await using connection = await connect(context, { need: 'map', follow: true })
      const { id, manifest, warnings } = await createBackup({
        client: connection.client,
        clock,
        to: place,
        secret,
        without: without.map(regionId),
        timeoutMs: options.timeoutMs,
        signal,
        onProgress: (text) => terminal.progress(text),
      }).catch((error: unknown) => {
        // It changes nothing in the world, so after an interrupt no outcome is unknown.
        signal.throwIfAborted()
        throw error
      })
      terminal.show(
        () => ({ ...backupJson(id, manifest), warnings }),
        () => [`${place.name}/${id}: ${contentOf(manifest)}`, ...lostLines(manifest), ...leftOutLines(manifest)],
      )
      for (const warning of warnings) terminal.note(`warning: ${printable(warning)}`)
      if (manifest.lost.length > 0) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(
    command,
    'meridian backup create --to /srv/backups',
    'meridian backup create --to /srv/backups --without us-east',
  )
}

function addList(backup: Command): void {
  const command = backup
    .command('list')
    .summary('List the backups in a folder or bucket.')
    .description(
      'Lists the backups, the oldest first. An incomplete one cannot be restored. It checks that their files exist; verify also reads them.',
    )
    .argument('<place>', PLACE)
    .action(async (text: string, _: unknown, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      const { backupsIn, brokenText, placeOf } = await import('@meridian/operations')
      const place = placeOf(text, context)
      const { backups: found } = await backupsIn(place)
      if (found.length === 0 && (await place.get('manifest.json')) !== undefined)
        throw new MeridianError('INVALID_ARGUMENT', `${place.name} is one backup: name the folder that contains it`)
      terminal.show(
        () => ({
          backups: found.map(({ id, manifest, problem }) => ({
            ...backupJson(id, manifest),
            ...(problem === undefined ? {} : { complete: false, problems: [problem] }),
          })),
        }),
        () =>
          found.length === 0
            ? ['no backups']
            : tableLines(
                [{ title: 'backup' }, { title: 'version' }, { title: 'content' }],
                found.map(({ id, manifest, problem }) =>
                  [id, manifest?.version ?? '-', problem === undefined ? contentOf(manifest) : 'damaged'].map(
                    printable,
                  ),
                ),
                terminal.layout,
              ),
      )
      for (const each of found) if (each.problem !== undefined) terminal.note(`warning: ${printable(brokenText(each))}`)
    })
  withExamples(command, 'meridian backup list /srv/backups', 'meridian backup list /srv/backups --json')
}

function addVerify(backup: Command): void {
  const command = backup
    .command('verify')
    .summary('Check that a backup is complete and undamaged.')
    .description(
      'Reads every file of a backup, compares the checksums, and checks that the maps of all regions and the data belong ' +
        'together. Exits with 6 when something is wrong, or the backup lacks the data of a range.',
    )
    .argument('<backup>', BACKUP)
    .addOption(keyOption())
    .action(async (path: string, { keyFile }: { keyFile?: string }, self: Command) => {
      const context = contextOf(self)
      const { terminal, signal } = context
      const { checksumOf, verifyBackup } = await import('@meridian/operations')
      const files = await filesOf(context, path, keyFile)
      const { manifest, problems } = await verifyBackup(files, signal, (text) => terminal.progress(text))
      const [checksum, lost] = [manifest && checksumOf(manifest), lostLines(manifest)]
      const verdict = lost.length === 0 ? 'nothing is wrong' : 'its files are intact'
      terminal.show(
        () => ({ ...backupJson(files.id, manifest), checksum, problems }),
        () =>
          problems.length === 0
            ? [
                `${files.place.name}/${files.id}: ${contentOf(manifest)}, ${verdict}`,
                `checksum ${checksum}`,
                ...lost,
                ...leftOutLines(manifest),
              ]
            : problems,
      )
      if (problems.length > 0 || lost.length > 0) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian backup verify /srv/backups/2026-12-23T12-40-11-123Z')
}

const PLACE = 'folder of the backups, or s3://BUCKET/PREFIX'
export const BACKUP = 'one backup: its folder, or s3://BUCKET/PREFIX/BACKUP'

/** What is needed to read the backup that somebody named. Also for `meridian global recover`. */
export async function filesOf(
  context: CommandContext,
  text: string,
  keyFile: string | undefined,
): Promise<BackupFiles> {
  const { backupAt, readSecret } = await import('@meridian/operations')
  return { ...backupAt(text, context), secret: await readSecret(keyFile) }
}

/** @throws MeridianError CONFIG_INVALID if anything is wrong with the backup */
export async function checkedBackup(
  context: CommandContext,
  path: string,
  keyFile: string | undefined,
): Promise<{ readonly files: BackupFiles; readonly manifest: Manifest }> {
  const { terminal, signal } = context
  const { verifyBackup } = await import('@meridian/operations')
  const files = await filesOf(context, path, keyFile)
  const { manifest, problems } = await verifyBackup(files, signal, (text) => terminal.progress(text))
  if (manifest !== undefined && problems.length === 0) return { files, manifest }
  throw new MeridianError(
    'CONFIG_INVALID',
    `${files.place.name}/${files.id} cannot be restored: ${problems.join('; ')}`,
  )
}

function addPrune(backup: Command): void {
  const command = backup
    .command('prune')
    .summary('Remove old backups.')
    .description(
      'Removes all backups except the newest ones, and what interrupted backups left. An incomplete backup that is newer than all ' +
        'others stays, because it may be running on another machine. The next complete one removes it. ' +
        'Before it removes a backup, it reads those that stay. A damaged one does not count, and then it exits with 6.',
    )
    .argument('<place>', PLACE)
    .requiredOption('--keep <n>', 'number of backups that stay, at least 1', (text) => {
      if (/^[1-9][0-9]{0,5}$/.test(text)) return Number(text)
      throw new InvalidArgumentError('Write a whole number from 1 on.')
    })
    .action(async (text: string, { keep }: { keep: number }, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      const { pruneBackups, placeOf } = await import('@meridian/operations')
      const problems: string[] = []
      const { removed, incomplete } = await pruneBackups(placeOf(text, context), keep, (each) => problems.push(each))
      terminal.show(
        () => ({ removed, incomplete, problems }),
        () => [
          `${counted(removed.length, 'backup')} removed`,
          ...incomplete.map(
            (id) => `${id} is incomplete and may still be running. The next complete backup removes it`,
          ),
          ...problems.map(printable),
        ],
      )
      if (problems.length > 0) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian backup prune /srv/backups --keep 14')
}

interface RestoreOptions {
  readonly dryRun?: boolean
  readonly yes?: boolean
  readonly without?: readonly string[]
  readonly poweredOff?: boolean
  readonly keyFile?: string
}

function addRestore(backup: Command): void {
  const command = backup
    .command('restore')
    .summary('Replace everything in a running cluster by a backup.')
    .description(
      'Restores a backup into a running cluster: a new one after everything was lost, or one whose state has to go back. ' +
        'All its ranges are deleted. A cluster without roles gets those of the backup; settings stay, and the command says ' +
        'which differ. Its clients and nodes go on running; clients wait until the restore ends. ' +
        'If the command is interrupted, no range is served until you run it again.',
    )
    .argument('<backup>', BACKUP)
    .option('--dry-run', 'only check the backup and the regions, and show what would be deleted and restored')
    .option('--yes', 'do not ask before ranges are deleted')
    .option('--without <region...>', 'regions of the backup that are gone: the first standby gets their ranges')
    .option('--powered-off', 'attest that the databases of those regions, and any whose agent is down, do not run')
    .addOption(keyOption())
    .action(async (path: string, given: RestoreOptions, self: Command) => {
      const { dryRun = false, yes = false, without = [], poweredOff = false, keyFile } = given
      const context = contextOf(self)
      const { terminal, clock, signal, options } = context
      const onProgress = (text: string): void => terminal.progress(text)
      const { planRestore, restoreBackup, recordsOfBackup, restoreConfiguration } = await import('@meridian/operations')
      const { files, manifest } = await checkedBackup(context, path, keyFile)
      await using connection = await connect(context, { need: 'map', follow: true })
      const { client } = connection
      const present = client.router.map.global.ranges.size
      const restoring = {
        client,
        clock,
        files,
        manifest,
        without: without.map(regionId),
        poweredOff,
        timeoutMs: options.timeoutMs,
        signal,
        onProgress,
      }
      const at = new Date(parseTimestamp(manifest.stamp).wallMs).toISOString()
      if (dryRun) {
        const planned = await planRestore(restoring)
        return terminal.show(
          () => ({
            dryRun,
            backup: files.id,
            restoredTo: at,
            deletes: present,
            ranges: planned.ranges,
            vacant: planned.withoutData.map(vacantJson),
          }),
          () => [
            `${counted(present, 'range')} of this cluster would be deleted, with all data`,
            `${counted(planned.ranges, 'range')} would be restored. Later writes than ${at} would be missing`,
            ...planned.withoutData.map(vacantLine),
            DRY_RUN_NOTE,
          ],
        )
      }
      await confirm(
        context,
        yes || present === 0,
        `${counted(present, 'range')} of this cluster will be deleted, with all data.`,
        'restore',
      )
      terminal.note('during the restore no range is served; if it is interrupted, run the same command again')
      const inBackup = await recordsOfBackup(restoring)
      const { incarnation, ranges, withoutData, before } = await restoreBackup(restoring)
      const calls = client.calls.of(BackupServiceDefinition, { timeoutMs: options.timeoutMs, signal })
      const configuration = await restoreConfiguration(inBackup, before, (record) => calls.restoreAccess({ record }))
      terminal.show(
        () => ({
          backup: files.id,
          restoredTo: at,
          incarnation,
          ranges,
          vacant: withoutData.map(vacantJson),
          ...configuration,
        }),
        () => [
          `${counted(ranges, 'range')} restored. Later writes than ${at} are missing`,
          ...withoutData.map(vacantLine),
          ...configurationLines(configuration).map(printable),
        ],
      )
    })
  withExamples(
    command,
    'meridian backup restore /srv/backups/2026-12-23T12-40-11-123Z --dry-run',
    'meridian backup restore /srv/backups/2026-12-23T12-40-11-123Z',
  )
}

const vacantJson = ({ keyspace, start }: RangeDescriptor) => ({ keyspace, start: formatKey(start) })

const vacantLine = ({ keyspace, start, pool, owner }: RangeDescriptor): string =>
  `vacant, because the backup has no data of it: ${keyspace}/${formatKey(start)}` +
  (pool === undefined
    ? ''
    : `. Before you open it, assign it to the region whose database has its newest rows; ${owner} had them at the backup`)

function configurationLines({ roles, rolesError, leftOut }: RestoredConfiguration): string[] {
  const ofRoles = {
    restored: ['Roles are those of the backup, also any that were revoked later. Check them: meridian access show'],
    kept: ['Roles are not restored: this cluster keeps its own'],
    failed: [`Roles may not be restored: ${rolesError}. Check them: meridian access show`],
    none: [],
  }
  return [
    ...ofRoles[roles],
    ...(leftOut.length === 0
      ? []
      : ['The backup has these roles and settings, and this cluster does not. To set them, run:']),
    ...leftOut.map((line) => `  ${line}`),
    'Drained nodes and paused balancing are not restored. If you need them: meridian node drain, meridian rebalance --pause',
  ]
}

/** Also for `meridian global recover`. */
export const keyOption = (): Option =>
  new Option('--key-file <file>', 'at least 32 random bytes that encrypt the backup')

function backupJson(id: string, manifest: Manifest | undefined) {
  if (manifest === undefined) return { backup: id, complete: false }
  const { version, stamp, regions, data, lost } = manifest
  return {
    backup: id,
    complete: true,
    version,
    stamp,
    regions: Object.keys(regions).toSorted(),
    ranges: data.length,
    shards: data.reduce((sum, { shards }) => sum + shards, 0),
    bytes: sizeOf(manifest),
    lostRanges: lost,
    ...(manifest.leftOut && { leftOut: manifest.leftOut }),
    ...(manifest.restricted && { restricted: manifest.restricted }),
  }
}

function contentOf(manifest: Manifest | undefined): string {
  if (manifest === undefined) return 'incomplete'
  const { regions, data, lost } = manifest
  const lacks = lost.length === 0 ? '' : `, ${counted(lost.length, 'range')} without data`
  const records = `the records of ${counted(Object.keys(regions).length, 'region')}`
  return `${records}, the data of ${counted(data.length, 'range')}, ${(sizeOf(manifest) / 1e6).toFixed(1)} MB${lacks}`
}

const sizeOf = ({ global, regions, data }: Manifest): number =>
  [...data, ...[global, ...Object.values(regions)].map(({ records }) => records)]
    .flatMap(({ pieces }) => pieces)
    .reduce((sum, { bytes }) => sum + bytes, 0)

function leftOutLines(manifest: Manifest | undefined): string[] {
  const restricted = [...Map.groupBy(manifest?.restricted ?? [], ({ keyspace }) => keyspace)].map(
    ([keyspace, ranges]) =>
      `left out: the data of keyspace ${printable(keyspace)} (${counted(ranges.length, 'range')}). Its residency does not allow this place`,
  )
  const ofPools = [
    ...Map.groupBy(manifest?.leftOut ?? [], ({ keyspace, pool }) => `keyspace ${keyspace} of node pool ${pool}`),
  ].map(
    ([what, ranges]) =>
      `left out: the data of ${printable(what)} (${counted(ranges.length, 'range')}). Back it up with the tools of its database`,
  )
  return [...restricted, ...ofPools]
}

export function lostLines(manifest: Manifest | undefined): string[] {
  if (manifest === undefined || manifest.lost.length === 0) return []
  return [
    `without data: range ${manifest.lost.join(', ')}. A restore leaves it vacant; keep an older backup that has it`,
  ]
}
