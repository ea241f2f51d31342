import { wholeNumber } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { parseMaxLag } from '@meridian/topology'
import type { Labs } from '../faults/labs.ts'
import { EVENTS_MAX, randomDrill } from '../file/random-drill.ts'
import { parseDrill } from '../file/read-drill.ts'
import { fileLines } from './drill-files.ts'
import { runDrills, seedOf } from './drill-run.ts'
import type { RunOptions } from './drill-run.ts'

export interface RandomOptions extends Pick<RunOptions, 'set' | 'out' | 'seed' | 'basePort' | 'dryRun'> {
  readonly events: string
  readonly synchronous?: boolean
  readonly maxLag?: string
}

export async function random(context: CommandContext, options: RandomOptions, labs: Labs): Promise<void> {
  const seed = seedOf(options)
  const events = wholeNumber('--events', options.events, 1, EVENTS_MAX)
  const { synchronous = false, maxLag } = options
  if (maxLag !== undefined) parseMaxLag(maxLag)
  const written = randomDrill({ seed, events, synchronous, maxLag })
  const { drill, text } = parseDrill(written, 'the random drill', options.set)
  if (options.dryRun !== true)
    return runDrills(context, [{ drill, text }], { ...options, set: [], seed: String(seed), lab: true }, labs)
  context.terminal.show(
    () => ({ seed, drill, text }),
    () => fileLines(text),
  )
}
