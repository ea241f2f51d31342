import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { EXIT_CODES, shellWord, STATE, wholeNumber } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { makeFolder, readConfig } from '@meridian/deploy'
import { openPostgresKeyspace, ownDatabase, sampleShop, startWorld, worldLines } from '@meridian/lab'
import { worldDefaults } from '@meridian/server'
import { measuredBinaries } from '../measured.ts'
import { MeridianError } from '@meridian/topology'
import { writeWorldFiles } from '../latency-tax/world-files.ts'
import { measurePlacements } from '../placement/measure.ts'
import type { PlacementLine } from '../placement/measure.ts'
import { PlacementLab } from '../placement/placement-lab.ts'
import { placementLines, placementPage } from '../placement/report.ts'
import { CHECKOUT, commandWorkload, pgbenchWorkload } from '../placement/workload.ts'
import { distances } from './distances.ts'
import type { DistanceOptions } from './distances.ts'
import { resultsText, writeResults } from './results.ts'

export interface PlacementOptions extends DistanceOptions {
  readonly script?: string
  readonly protocol?: string
  readonly runs?: string
  readonly runTimeout: number
  readonly from?: string
  readonly tenant?: string
  readonly tables?: string
  readonly data?: string
  readonly out?: string
  readonly basePort?: string
  readonly insecure?: boolean
}

const RUNS = { script: 20, command: 3, max: 10_000 }
/** Separate from the ports of `up` and `demo`. */
const BASE_PORT = 16_000

/** `meridian bench placement`. @returns the exit code */
export async function benchPlacement(
  command: readonly string[],
  options: PlacementOptions,
  context: CommandContext,
): Promise<number> {
  const { signal, terminal } = context
  const { script, protocol = 'simple', data = join(STATE, 'bench'), out = join(STATE, 'bench/results') } = options
  refuseContradictions(command, options)
  const runs = wholeNumber(
    '--runs',
    options.runs ?? String(RUNS[command.length > 0 ? 'command' : 'script']),
    1,
    RUNS.max,
  )
  const basePort = wholeNumber('--base-port', options.basePort ?? String(BASE_PORT), 1024, 60_000)
  const sql = script === undefined ? CHECKOUT : await readConfig(script)
  const { topology, matrix, understood } = await distances(options)
  if (understood !== undefined) terminal.note(understood)
  for (const folder of [data, out]) await makeFolder(folder)

  await using open = new AsyncDisposableStack()
  // It gets a copy of the user's rows, so nothing of it stays.
  const scratch = await mkdtemp(resolve(data, 'placement-'))
  open.defer(() => rm(scratch, { recursive: true, force: true }))
  const dataDir = join(scratch, 'world')
  const postgres = (await ownDatabase(options, dataDir, context)) ?? sampleShop()
  const place = { bin: postgres.programs.bin, limitMs: options.runTimeout, signal }
  const scriptCopy = join(scratch, 'script.sql')
  await writeFile(scriptCopy, sql)
  let isStarting = true
  const world = open.use(
    await startWorld({
      ...worldDefaults(dataDir),
      binaries: measuredBinaries(),
      ...(await writeWorldFiles(scratch, matrix)),
      regions: matrix.regionIds.length,
      etcdMembers: 1,
      fresh: false,
      insecure: options.insecure ?? false,
      postgres,
      basePort,
      signal,
      progress: (event) => {
        if (isStarting && event.kind !== 'calibrated') for (const line of worldLines(event)) terminal.note(line)
      },
    }),
  )
  isStarting = false
  await openPostgresKeyspace(context, world, { ...postgres, isEverywhere: true })

  const lines: PlacementLine[] = []
  const run = {
    workload:
      command.length > 0 ? command.map(shellWord).join(' ') : `pgbench: ${script ?? 'a checkout in the sample shop'}`,
    runs,
    topology,
    calibrated: world.calibration.ok,
  }
  const measuring = measurePlacements({
    lab: await PlacementLab.open(world, context, open),
    workload: command.length > 0 ? commandWorkload(place, command) : pgbenchWorkload(place, scriptCopy, protocol),
    progress: (text) => terminal.note(text),
    matrix,
    runs,
  })
  const files = (): Map<string, string> =>
    new Map([
      [
        'placement.jsonl',
        resultsText(
          run,
          lines.map((line) => ({ bench: 'placement', ...line })),
        ),
      ],
      ['placement.html', placementPage({ ...run, lines })],
    ])
  try {
    for await (const line of measuring) lines.push(line)
  } finally {
    // An interrupt does not cost what is measured.
    if (lines.length > 0) terminal.note(`results: ${(await writeResults(out, files())).join(', ')}`)
  }
  terminal.show(
    () => ({ ...run, placements: lines }),
    () => placementLines({ ...run, lines }, terminal.layout),
  )
  return lines.some((line) => 'error' in line) ? EXIT_CODES.findings : 0
}

function refuseContradictions(command: readonly string[], options: PlacementOptions): void {
  const { script, protocol, from, tenant, tables } = options
  const refuse = (message: string): never => {
    throw new MeridianError('INVALID_ARGUMENT', message)
  }
  if (command.length > 0 && (script ?? protocol) !== undefined) refuse('--script and --protocol go with no command')
  if (from === undefined && (tenant ?? tables) !== undefined) refuse('--tenant and --tables need --from')
  if (from !== undefined && script === undefined && command.length === 0)
    refuse('name the workload of your database: --script FILE, or a command after --')
}
