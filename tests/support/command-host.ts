// Runs command lines of the program for `meridian` in tests, in one process.
import { Readable } from 'node:stream'
import type { Ended } from '@meridian/chaos/drills'
import { runProgram } from '@meridian/cli'
import { limitConnects } from '@meridian/rpc'
import { meridianProgram } from '../../packages/server/src/program.ts'

export interface CommandLine {
  readonly id: number
  readonly args: readonly string[]
  readonly env: NodeJS.ProcessEnv
}

export interface Answer {
  /** That of the command line. */
  readonly id: number
  readonly ended: Ended
}

limitConnects()
process.on('message', ({ id, args, env }: CommandLine) => {
  // A test may have set variables since this process began.
  Object.assign(process.env, env)
  void run(args).then((ended) => process.send?.({ id, ended } satisfies Answer))
})
process.once('disconnect', () => process.exit())

async function run(args: readonly string[]): Promise<Ended> {
  const text = { out: '', err: '' }
  const program = meridianProgram({
    write: {
      stdout: { write: (chunk) => (text.out += Buffer.from(chunk).toString()) },
      stderr: { write: (chunk) => (text.err += Buffer.from(chunk).toString()) },
    },
    stdin: Readable.from([]),
  })
  return { code: await runProgram(program, args), ...text }
}
