import { resolve } from 'node:path'
import { regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { regionData, REGIONS } from '../../paths.ts'
import { contextOf } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { filesOf, keyOption } from './commands.ts'

export function addGlobalCommand(program: Command): void {
  const global = program
    .command('global')
    .summary('Bring back the global tier after most of its voters were lost.')
    .description(
      'For the case that most voters of the global tier have lost their data for good. The regions keep theirs. Stop all ' +
        'regions, make one file from a voter that is left or from a backup, copy it to every voter, and start the regions.',
    )
  withExamples(
    global,
    'meridian global recover /srv/meridian/us-east/us-east-etcd-global --to global.db',
    'meridian global seed us-east global.db --data /srv/meridian/us-east',
  )
  addRecover(global)
  addSeed(global)
}

function addRecover(global: Command): void {
  const command = global
    .command('recover')
    .summary('Make a file from which all voters can begin again.')
    .description(
      'Reads the data folder of a stopped voter, or a backup, and writes a file for `meridian global seed`. The source is not ' +
        'changed. Of several voters that are left, take the one that ran last.',
    )
    .argument('<source>', 'data folder of a stopped voter, or one backup: its folder, or s3://BUCKET/PREFIX/BACKUP')
    .requiredOption('--to <file>', 'the new file')
    .addOption(keyOption())
    .action(async (source: string, { to, keyFile }: { to: string; keyFile?: string }, self: Command) => {
      const context = contextOf(self)
      const { terminal, signal } = context
      const { recoverGlobal } = await import('./global-recovery.ts')
      await recoverGlobal(source, await filesOf(context, source, keyFile), resolve(to), requester(), signal)
      terminal.show(
        () => ({ file: resolve(to) }),
        () => [`${resolve(to)} is ready. On each machine with a voter: meridian global seed REGION FILE`],
      )
    })
  withExamples(
    command,
    'meridian global recover /srv/meridian/us-east/us-east-etcd-global --to global.db',
    'meridian global recover /srv/backups/2026-12-23T12-40-11-123Z --to global.db',
  )
}

function addSeed(global: Command): void {
  const command = global
    .command('seed')
    .summary('Give the voter of a region new data.')
    .description(
      'Replaces the data folder of the voter that runs in a region. Do this for every voter, with the same file, while all ' +
        'regions are stopped. The old folder is kept under another name.',
    )
    .argument('<region>', 'the region of the voter', regionId)
    .argument('<file>', 'file of meridian global recover')
    .option('--regions <dir>', 'folder that has the region folders', REGIONS)
    .option('--host <name>', 'which of its hosts this machine is, if the region has several')
    .action(async (region: RegionId, file: string, _: unknown, self: Command) => {
      const { terminal } = contextOf(self)
      const { regions, host, data } = self.optsWithGlobals<{ regions: string; host?: string; data?: string }>()
      const { seedVoter } = await import('./global-recovery.ts')
      const dataDir = resolve(data ?? regionData(region, host))
      const before = await seedVoter(resolve(file), { id: region, host, regionsDir: resolve(regions), dataDir })
      terminal.show(
        () => ({ region, before: before ?? null }),
        () => [
          `the voter of ${region} begins anew at its next start`,
          ...(before === undefined ? [] : [`its old data: ${before}`]),
        ],
      )
    })
  withExamples(command, 'meridian global seed us-east global.db --data /srv/meridian/us-east')
}
