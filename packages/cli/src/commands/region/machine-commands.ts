import { join } from 'node:path'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import type { Command } from 'commander'
import { REGIONS } from '../../paths.ts'
import { contextOf } from '../../program/program.ts'
import { addRegionCheck } from './check.ts'
import { addRegionJoin, addRegionReplace } from './join.ts'
import { addRegionUp } from './up.ts'

/** Adds commands below `meridian region`, which the client commands have added. */
export function addRegionCommands(program: Command, main: string): void {
  const region = program.commands.find((command) => command.name() === 'region')
  if (region === undefined) throw new Error('assertion: there is no command region to add to')
  region
    .command('render')
    .summary('Write the configuration of each region from topology.yaml.')
    .description('Writes one folder per region from the topology file: etcd environments, nats.conf, meridian.yaml.')
    .option('--topology <file>', 'the topology file', join(REGIONS, 'topology.yaml'))
    .option('--out <dir>', 'where the folders are written', REGIONS)
    .option('--format <name>', 'also write what starts the processes: systemd, compose or kustomize; needs --out')
    .option('--check', 'change nothing; exit with 6 when a file is out of date')
    .addHelpText(
      'after',
      '\nExamples:\n  meridian region render --check\n  meridian region render --format systemd --out deployment',
    )
    .action(async (options: { topology: string; out: string; format?: string; check?: boolean }, command: Command) => {
      const {
        checkRendered,
        followsRecord,
        loadDeployedTopology,
        refusePortMoves,
        render,
        renderDeployment,
        warnings,
        writeRendered,
      } = await import('@meridian/deploy')
      const { format } = options
      // In the usual folder, the next `region render` would remove these files.
      if (format !== undefined && command.getOptionValueSource('out') !== 'cli') {
        throw new MeridianError('INVALID_ARGUMENT', '--format needs --out DIR, a folder of its own')
      }
      if (options.check !== true && followsRecord(options.out)) {
        const advice = 'Change that with "meridian topology apply FILE", or render elsewhere with --out'
        throw new MeridianError('INVALID_ARGUMENT', `${options.out} follows the topology of its cluster. ${advice}`)
      }
      const topology = await loadDeployedTopology(options.topology, options.out)
      if (topology.tls === undefined)
        process.stderr.write(
          'plain text: whoever reaches a port can read and change everything (docs/operating/certificates.md)\n',
        )
      const { timerWarnings } = await import('./timer-warnings.ts')
      for (const warning of [...warnings(topology), ...(await timerWarnings(topology, options.topology))])
        process.stderr.write(`warning: ${warning}\n`)
      const rendered = format === undefined ? render(topology) : renderDeployment(topology, format)
      const context = contextOf(command)
      const { terminal } = context
      if (options.check !== true) {
        await refusePortMoves(options.out, topology, rendered)
        const changed = await writeRendered(options.out, rendered)
        terminal.show(
          () => ({ folder: options.out, files: rendered.size, ...changed }),
          () => [`${rendered.size} files written to ${options.out}`],
        )
        return
      }
      const difference = await checkRendered(options.out, rendered)
      const lines = Object.entries(difference).flatMap(([what, files]: [string, string[]]) =>
        files.map((file) => `${what}: ${file}`),
      )
      terminal.show(
        () => ({ folder: options.out, files: rendered.size, ...difference }),
        () => (lines.length === 0 ? [`all ${rendered.size} files are up to date`] : lines),
      )
      if (lines.length === 0) return
      terminal.note('some files are out of date; run the same command without --check')
      // A difference is the result of the check, not an error of the command.
      context.exitWith(EXIT_CODES.findings)
    })
  addRegionCheck(region, main)
  addRegionJoin(region)
  addRegionReplace(region)
  addRegionUp(region, main)
}
