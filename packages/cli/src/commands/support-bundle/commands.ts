import { join, resolve } from 'node:path'
import { regionId } from '@meridian/topology'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { regionData, REGIONS } from '../../paths.ts'
import { findPlaces } from '../../connection/place.ts'
import { tableLines } from '../../print/table.ts'
import { localContextOf } from '../../program/program.ts'

export function addSupportBundleCommand(program: Command, main: string): void {
  const command = program
    .command('support-bundle')
    .summary('Collect what explains the state of a region, in one file.')
    .description(
      'Writes an archive with the configuration, the ends of the logs, the metrics and the state of a region. Run the ' +
        'command on the machine that runs the region. It changes nothing, and works while the region does not. ' +
        'With TLS, pass --tls with a certificate that has the role viewer.',
    )
    .argument('<region>', 'the region')
    .option('--out <file>', 'the archive; default: meridian-REGION.tar.gz in this folder')
    .option('--host <name>', 'which of its hosts this machine is, if the region has several')
    .option('--regions <dir>', 'folder that has the region folders', REGIONS)
    .action(async (id: string, _: unknown, self: Command) => {
      const { out, host, regions, data } = self.optsWithGlobals<{
        out?: string
        host?: string
        regions: string
        data?: string
      }>()
      const { terminal, signal, options } = localContextOf(self)
      const isWorld =
        regions === REGIONS &&
        (await findPlaces({ ...options, servers: [] }).then(
          () => true,
          () => false,
        ))
      const world = isWorld ? options.data : undefined
      const { regionFolderName } = await import('@meridian/deploy')
      const { writeSupportBundle } = await import('./bundle.ts')
      const file = resolve(out ?? `meridian-${regionId(id)}.tar.gz`)
      terminal.progress('collecting; this takes up to 30 s if the region does not answer')
      const files = await writeSupportBundle({
        main,
        folder: join(world === undefined ? regions : join(world, 'regions'), regionFolderName(id, host)),
        dataDir: world === undefined ? (data ?? regionData(id, host)) : join(world, 'state', id),
        world,
        tls: options.tls,
        out: file,
        signal,
      })
      terminal.show(
        () => ({ file, files }),
        () => [
          ...tableLines(
            [{ title: 'file' }, { title: 'bytes', align: 'right' }],
            files.map((each) => [each.file, each.isAnswer ? String(each.bytes) : { text: 'no answer', tone: 'bad' }]),
            terminal.layout,
          ),
          '',
          `written to ${file}`,
          'It has addresses, names of keyspaces and bounds of ranges, but no values and no passwords.',
        ],
      )
    })
  withExamples(command, 'meridian support-bundle us-east', 'meridian support-bundle us-east --out /tmp/us-east.tar.gz')
}
