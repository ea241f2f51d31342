import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { MeridianError } from '@meridian/topology'

/**
 * Starts a program, and resolves when it has printed `ready`. Disposing ends it.
 *
 * @throws MeridianError UNAVAILABLE with its output, if it ends first
 */
export async function startChild(
  command: readonly string[],
  ready: RegExp,
  signal: AbortSignal,
): Promise<AsyncDisposable> {
  signal.throwIfAborted()
  const [program = '', ...args] = command
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  const closed = once(child, 'close').catch(() => {})
  const end = (): void => void child.kill('SIGTERM')
  signal.addEventListener('abort', end, { once: true })
  let output = ''
  await new Promise<void>((resolve, reject) => {
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        output += chunk.toString()
        if (ready.test(output)) resolve()
      })
    }
    void closed.then(() =>
      reject(signal.reason ?? new MeridianError('UNAVAILABLE', `${command.join(' ')} ended:\n${output}`)),
    )
  })
  return {
    async [Symbol.asyncDispose]() {
      signal.removeEventListener('abort', end)
      end()
      await closed
    },
  }
}
