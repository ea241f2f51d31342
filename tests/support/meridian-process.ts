import { spawn } from 'node:child_process'
import { outputOf } from '@meridian/chaos/drills'
import type { Ended } from '@meridian/chaos/drills'
import { MAIN, THIS_SOURCE } from './program.ts'

/** Like `meridian`, in a process of its own, as a person runs it. */
export const meridianProcess = (data: string, ...args: readonly string[]): Promise<Ended> =>
  outputOf(spawn(process.execPath, [MAIN, '--data', data, ...args], { stdio: ['ignore', 'pipe', 'pipe'] })).ended

/** Runs `./meridian` of this checkout, which also has the demo and the benchmarks. */
export const launch = (...args: readonly string[]): Promise<Ended> =>
  outputOf(spawn('./meridian', args, { cwd: THIS_SOURCE.home, stdio: ['ignore', 'pipe', 'pipe'] })).ended
