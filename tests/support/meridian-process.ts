import { spawn } from 'node:child_process'
import { outputOf } from '@meridian/chaos/drills'
import type { Ended } from '@meridian/chaos/drills'
import { MAIN } from './program.ts'

/** Like `meridian`, in a process of its own, as a person runs it. */
export const meridianProcess = (data: string, ...args: readonly string[]): Promise<Ended> =>
  outputOf(spawn(process.execPath, [MAIN, '--data', data, ...args], { stdio: ['ignore', 'pipe', 'pipe'] })).ended
