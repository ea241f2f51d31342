import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { startChild } from '../child.ts'
import type { OutageOptions } from '../outage/outage-world.ts'
import { endedChildrenCpuMs } from '../process-use.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'

export interface StartOptions extends OutageOptions {
  /** `./meridian` of a checkout. */
  readonly launcher: string
  /** The `meridian` of an installation; its commands are measured too. */
  readonly installed: string | undefined
  readonly rounds: number
  readonly samples: number
}

const COMMANDS = ['version', 'keyspace list', 'status']
const BARE = 'bare Node'

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0

/** Runs the program as a person does. The first run of each kind is not counted: it builds and compiles. */
export async function runStart(options: StartOptions): Promise<SpeedLine[]> {
  const { launcher, basePort, insecure, rounds, clock, signal, progress } = options
  const data = ['--data', join(options.dataDir, 'world')]
  const up = [launcher, ...data, 'up', '--fresh', '--base-port', String(basePort), ...(insecure ? ['--insecure'] : [])]
  const tookMs: number[] = []
  for (let round = 0; ; round += 1) {
    progress(`start ${round + 1} of ${rounds + 1}`)
    const fromMs = clock.nowMs()
    await using _ = await startChild(up, /regions are running/, signal)
    if (round > 0) tookMs.push(clock.nowMs() - fromMs)
    if (round === rounds)
      return [
        speedLine('`up --fresh`, until all regions serve', 's', median(tookMs) / 1000),
        ...(await commands(options, data)),
      ]
  }
}

async function commands(options: StartOptions, data: readonly string[]): Promise<SpeedLine[]> {
  const { launcher, installed, samples, signal } = options
  const empty = join(options.dataDir, 'empty.mjs')
  await writeFile(empty, '')
  const runs = new Map([[BARE, [process.execPath, empty]]])
  for (const [where, program] of Object.entries({ 'in a checkout': launcher, installed })) {
    if (program === undefined) continue
    for (const words of COMMANDS) runs.set(`\`${words}\` ${where}, CPU`, [program, ...data, ...words.split(' ')])
  }
  const meanMs = new Map<string, number>()
  for (let sample = -1; sample < samples; sample += 1) {
    for (const [what, [program = '', ...args]] of runs) {
      const beforeMs = await endedChildrenCpuMs(process.pid)
      await promisify(execFile)(program, args, { signal })
      const usedMs = (await endedChildrenCpuMs(process.pid)) - beforeMs
      if (sample >= 0) meanMs.set(what, (meanMs.get(what) ?? 0) + usedMs / samples)
    }
  }
  const bare = [BARE, meanMs.get(BARE) ?? 0] as const
  return [...meanMs].flatMap(([what, ms]) => (what === BARE ? [] : speedLine(what, 'ms', ms, { within: 6 }, bare)))
}
