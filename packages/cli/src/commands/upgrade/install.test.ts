import { MeridianError } from '@meridian/topology'
import { expect, it } from 'vitest'
import { Terminal } from '../../program/terminal.ts'
import { commandFor, install } from './install.ts'

function recorded(signal = new AbortController().signal) {
  const lines: string[] = []
  const sink = { write: (text: string | Uint8Array) => lines.push(String(text)) }
  const terminal = new Terminal({ stdout: sink, stderr: sink }, { json: false, quiet: false, color: false })
  return { lines, context: { terminal, signal } }
}

it('a template is filled, and what a shell could run is refused', () => {
  const place = { region: 'us-east', address: '10.0.0.1', version: '0.3.1' }
  expect(commandFor('ssh {address} up {version} {region} $HOME {x}', place)).toBe(
    'ssh 10.0.0.1 up 0.3.1 us-east $HOME {x}',
  )
  expect(() => commandFor('ssh {address}', { ...place, address: 'a;reboot' })).toThrow('"a;reboot" is not a')
})

it('the output of a command is shown, and why it failed', async () => {
  const { lines, context } = recorded()
  await install(context, 'echo unpacking', 'a')
  expect(lines).toEqual(['a | unpacking\n'])
  await expect(install(context, 'echo no space >&2; exit 3', 'a')).rejects.toThrow(
    'the command for a ended with exit code 3: no space',
  )
})

it('an interrupt lets the command run to its end', async () => {
  const interrupts = new AbortController()
  const { lines, context } = recorded(interrupts.signal)
  const running = install(context, 'sleep 0.2; echo installed', 'a')
  interrupts.abort(new MeridianError('INTERRUPTED', 'stopped by SIGINT'))
  await expect(running).rejects.toThrow('stopped by SIGINT')
  expect(lines).toEqual([expect.stringContaining('runs to its end first'), 'a | installed\n'])
})
