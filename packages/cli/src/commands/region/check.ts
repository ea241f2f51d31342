import { join } from 'node:path'
import type { Verdict } from '@meridian/deploy'
import { EXIT_CODES } from '@meridian/protocol'
import { counted } from '@meridian/topology'
import type { Command } from 'commander'
import { regionBinaries } from './binaries.ts'
import { regionData, REGIONS } from '../../paths.ts'
import type { Tone } from '../../print/paint.ts'
import { tableLines } from '../../print/table.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import { namedMachine } from '../cluster/this-machine.ts'

const TONES: Readonly<Record<Verdict, Tone>> = { ok: 'good', warning: 'title', failure: 'bad' }

export function addRegionCheck(region: Command, main: string): void {
  region
    .command('check')
    .summary('Check whether this machine can run a region.')
    .description(
      'Checks this machine for a region that will run here or runs here already: programs, ports, disk, kernel, names, ' +
        'connections to the others, clocks, version, shared settings, its databases, and trial streams between all databases. ' +
        'Creates the data folder, and leaves nothing else behind. ' +
        'Exits with 6 after a failure. It is not for the regions of "meridian up".',
    )
    .argument('[id]', 'the region; after init or join, that of this machine')
    .option('--host <name>', 'which of its hosts this machine is, if the region has several')
    .option('--regions <dir>', 'folder that has the region folders', REGIONS)
    .addHelpText(
      'after',
      '\nThe disk is that of --data; the default is .meridian/regions/<id> in the checkout.\n\nExample:\n  meridian region check us-east --data /srv/meridian/us-east',
    )
    .action(async (named: string | undefined, _: unknown, command: Command) => {
      const options = command.optsWithGlobals<{ regions: string; host?: string; data?: string }>()
      const context = contextOf(command)
      const { region: id, host } = namedMachine(named, options.host)
      const { regionFolderName } = await import('@meridian/deploy')
      const { checkRegion } = await import('./check-machine.ts')
      const findings = await checkRegion({
        folder: join(options.regions, regionFolderName(id, host)),
        dataDir: options.data ?? regionData(id, host),
        binaries: regionBinaries(main),
        signal: context.signal,
      })
      const count = (wanted: Verdict): number => findings.filter(({ verdict }) => verdict === wanted).length
      const [failures, warnings] = [count('failure'), count('warning')]
      context.terminal.show(
        () => ({ region: id, failures, warnings, findings }),
        () => [
          ...tableLines(
            [{ title: '' }, { title: 'check' }, { title: 'found', wrap: true }, { title: 'what to do', wrap: true }],
            findings.map(({ check, verdict, text, advice }) => [
              { text: verdict, tone: TONES[verdict] },
              check,
              printable(text),
              printable(advice),
            ]),
            context.terminal.layout,
          ),
          `${counted(failures, 'failure')}, ${counted(warnings, 'warning')}`,
        ],
      )
      if (failures > 0) context.exitWith(EXIT_CODES.findings)
    })
}
