import { spawn } from 'node:child_process'
import { messageOf } from '@meridian/topology'
import { guarded } from './user-program.ts'

const OUTPUT_CHARS_KEPT = 4000
const STOP_MS_MAX = 5000

export interface Ran {
  /** Null if it has none: a signal ended it, or it did not start. */
  readonly code: number | null
  /** For people: `exit code 3`. */
  readonly how: string
  /** The end of stdout and stderr. */
  readonly output: string
}

/** Runs a program of the user's. The signal sends SIGTERM, and SIGKILL later. Neither it nor its children outlive this process. */
export async function runOnce(
  [program = '', ...args]: readonly string[],
  env: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<Ran> {
  // These would lead libpq past the proxy.
  const others = 'PGHOST' in env && { PGSERVICE: undefined, PGHOSTADDR: undefined }
  // In a group of its own, so that Ctrl-C reaches only the runner.
  const child = spawn(program, args, {
    detached: true,
    env: { ...process.env, ...others, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const kill = child.pid === undefined ? () => Promise.resolve() : guarded(child.pid)
  const ended = Promise.withResolvers<Omit<Ran, 'output'>>()
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output = (output + text).slice(-OUTPUT_CHARS_KEPT)))
  child.on('error', (error) => ended.resolve({ code: null, how: `a failed start (${messageOf(error)})` }))
  // Its children may hold its output open.
  child.on('exit', () => void kill())
  child.on('close', (code, by) => ended.resolve({ code, how: by ?? `exit code ${code}` }))
  let timer: NodeJS.Timeout | undefined
  const stop = (): void => {
    child.kill('SIGTERM')
    timer = setTimeout(() => ended.resolve({ code: null, how: 'SIGKILL' }), STOP_MS_MAX)
  }
  if (signal.aborted) stop()
  signal.addEventListener('abort', stop)
  const end = await ended.promise
  signal.removeEventListener('abort', stop)
  clearTimeout(timer)
  child.stdout.destroy()
  child.stderr.destroy()
  await kill()
  // Reports are passed on.
  const password = env['PGPASSWORD']
  const shown = password ? output.replaceAll(password, '***').replaceAll(encodeURIComponent(password), '***') : output
  return { ...end, output: shown.trim() }
}

export const ranText = ({ how, output }: Omit<Ran, 'code'>): string =>
  `ended with ${how}${output === '' ? ', and printed nothing' : `: ${output}`}`
