import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { codeOf, MeridianError, quoted } from '@meridian/topology'
import type { CommandContext } from '../../program/program.ts'
import type { Sink, Sinks } from '../../program/terminal.ts'

interface Login {
  readonly host: string
  readonly port: number
  readonly user: string
  readonly password: string
  readonly database: string
}

/** They would lead a tool to another server, or make it demand what a login on loopback lacks. */
const MISLEADING = /^PG(HOSTADDR|SERVICE|SERVICEFILE|PASSFILE|SSL.*|REQUIRE.*|GSS.*|CHANNELBINDING|LOADBALANCEHOSTS)$/

/** The environment of this process, with the login in place of any other. */
export function environmentOf({ host, port, user, password, database }: Login): NodeJS.ProcessEnv {
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !MISLEADING.test(name))),
    DATABASE_URL: `postgresql://${encodeURIComponent(user)}:${password}@${host}:${port}/${database}?sslmode=disable`,
    PGHOST: host,
    PGPORT: String(port),
    PGUSER: user,
    PGPASSWORD: password,
    PGDATABASE: database,
    PGSSLMODE: 'disable',
  }
}

/**
 * Runs a program without a shell. With --json, all its output goes to stderr.
 *
 * @returns its exit code, as a shell computes it
 * @throws MeridianError INVALID_ARGUMENT if it cannot be started
 */
export async function runTool(
  { terminal, signal, interrupts }: CommandContext,
  { stdout, stderr }: Sinks,
  [program, ...args]: readonly [string, ...string[]],
  env: NodeJS.ProcessEnv,
): Promise<number> {
  const sinks = [terminal.json ? stderr : stdout, stderr]
  const descriptorOf = (sink: Sink): number | 'pipe' =>
    sink === process.stdout ? 1 : sink === process.stderr ? 2 : 'pipe'
  signal.throwIfAborted()
  const child = spawn(program, args, { env, stdio: ['inherit', ...sinks.map(descriptorOf)] })
  for (const [at, stream] of [child.stdout, child.stderr].entries())
    stream?.on('data', (chunk: Buffer) => sinks[at]?.write(chunk))
  const stop = (): void => void child.kill(interrupts.received ?? 'SIGTERM')
  signal.addEventListener('abort', stop)
  const { promise, resolve, reject } = Promise.withResolvers<number>()
  child.once('close', (code, name) => resolve(code ?? 128 + (name === null ? 0 : constants.signals[name])))
  child.once('error', (error) => {
    const why = codeOf(error) === 'ENOENT' ? 'there is no such program' : String(codeOf(error))
    reject(new MeridianError('INVALID_ARGUMENT', `cannot run ${quoted(program)}: ${why}`))
  })
  return promise.finally(() => signal.removeEventListener('abort', stop))
}
