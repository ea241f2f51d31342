import { join } from 'node:path'
import type { Command } from 'commander'
import { HOME, wholeNumber } from '@meridian/cli'
import type { OutageBenchOptions } from './outage.ts'

type Options = OutageBenchOptions & { readonly installed?: string }
type InWorld = (command: Command, run: (options: Options, signal: AbortSignal) => Promise<number>) => void

/** `meridian bench start` and `meridian bench router`. */
export function addWaitBenches(bench: Command, inWorld: InWorld): void {
  inWorld(
    bench
      .command('start')
      .summary('Measure how long commands and a cluster take to start.')
      .option('--rounds <n>', 'starts of a cluster', '3')
      .option('--samples <n>', 'runs of each command', '20')
      .option('--installed <file>', 'also measure the commands of this installed meridian'),
    async (options, signal) => {
      const { common } = await import('./outage.ts')
      const { publish, resultsText } = await import('./results.ts')
      const { runStart } = await import('../start/run-start.ts')
      const lines = await runStart({
        rounds: wholeNumber('--rounds', options.rounds ?? '', 1, 100),
        samples: wholeNumber('--samples', options.samples ?? '', 1, 1000),
        launcher: process.env['MERIDIAN_LAUNCHER'] ?? join(HOME, 'meridian'),
        installed: options.installed,
        ...(await common(options, signal)),
      })
      return publish(options, 'start', resultsText({}, lines))
    },
  )
  inWorld(
    bench
      .command('router')
      .summary('Compare look-ups over HTTP with a server that does nothing.')
      .option('--seconds <n>', 'length of each of the 15 measurements', '5'),
    async (options, signal) => {
      const { common } = await import('./outage.ts')
      const { publish, resultsText } = await import('./results.ts')
      const { runRouter } = await import('../router/run-router.ts')
      const seconds = wholeNumber('--seconds', options.seconds ?? '', 1, 600)
      return publish(
        options,
        'router',
        resultsText({}, await runRouter({ seconds, ...(await common(options, signal)) })),
      )
    },
  )
}
