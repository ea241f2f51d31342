import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import type { Ended } from '@meridian/chaos/drills'
import type { Answer, CommandLine } from './command-host.ts'

let host: ChildProcess | undefined
let lines = 0

/**
 * Runs the program against the world of a data folder, without a terminal. One process runs all commands of a test file:
 * its start costs more processor time than most of them.
 */
export async function meridian(data: string, ...args: readonly string[]): Promise<Ended> {
  host ??= startHost()
  const id = (lines += 1)
  const line: CommandLine = { id, args: ['--data', data, ...args], env: process.env }
  const { promise, resolve, reject } = Promise.withResolvers<Ended>()
  const answered = (answer: Answer) => answer.id === id && resolve(answer.ended)
  const exited = () => reject(new Error(`the process that runs commands ended during: ${args.join(' ')}`))
  host.on('message', answered).once('exit', exited).send(line)
  try {
    return await promise
  } finally {
    host.off('message', answered).off('exit', exited)
  }
}

/** It ends with this process. */
function startHost(): ChildProcess {
  const child = fork(new URL('command-host.ts', import.meta.url), { execArgv: [], stdio: 'inherit' })
  child.setMaxListeners(0)
  child.unref()
  child.channel?.unref()
  return child
}
