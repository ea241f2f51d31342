import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { MeridianError } from '@meridian/topology'
import type { CommandContext } from '../../program/program.ts'

/** What a template may name. */
export interface InstallPlace {
  readonly region: string
  readonly address: string
  readonly version: string
}

/** Fills `{region}`, `{address}` and `{version}` into a command for the shell. */
export function commandFor(template: string, place: InstallPlace): string {
  return template.replaceAll(/\{(region|address|version)\}/g, (_, name: keyof InstallPlace) => {
    const value = place[name]
    // It comes from records of the world, and the shell would run what is in it.
    if (/^[\w.:-]+$/.test(value)) return value
    throw new MeridianError('INVALID_ARGUMENT', `${JSON.stringify(value)} is not a ${name} that a command can use`)
  })
}

/**
 * Runs the operator's command for one machine. It has a session of its own: Ctrl-C must not stop an installation halfway.
 *
 * @throws MeridianError UNAVAILABLE with its last line when it fails; the reason of the interrupt after its end
 */
export async function install(
  { terminal, signal }: Pick<CommandContext, 'terminal' | 'signal'>,
  command: string,
  address: string,
): Promise<void> {
  const child = spawn('/bin/sh', ['-c', command], { stdio: ['ignore', 'pipe', 'pipe'], detached: true })
  const closed = once(child, 'close')
  let last = ''
  for (const stream of [child.stdout, child.stderr]) {
    createInterface(stream).on('line', (line) => {
      last = line
      terminal.note(`${address} | ${line}`)
    })
  }
  const interrupted = (): void =>
    terminal.note(`the command for ${address} runs to its end first; Ctrl-C again leaves it alone`)
  signal.addEventListener('abort', interrupted, { once: true })
  try {
    await closed
  } finally {
    signal.removeEventListener('abort', interrupted)
  }
  signal.throwIfAborted()
  if (child.exitCode === 0) return
  const how = child.signalCode ?? `exit code ${child.exitCode}`
  throw new MeridianError(
    'UNAVAILABLE',
    `the command for ${address} ended with ${how}${last === '' ? '' : `: ${last}`}`,
  )
}
