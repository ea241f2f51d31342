import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { asStateOwner } from '../cluster/this-machine.ts'

const WHILE_BEHIND =
  'The keepers go on. Start each machine that they wait for, and read the log of its keeper, or revoke it too.'
const AFTERWARDS =
  'Unless it has left for good, replace it. Copy certs/ to your safe place again, change the passwords of the pools, and give the applications the output of ' +
  '"meridian certs root show".'

export interface EndedAccess {
  readonly hasCa: boolean
  /** What keeps the machine's access from ending, or null if it has ended. */
  readonly pending: string | null
  readonly lines: readonly string[]
}

/** On the first machine: revokes another, and waits until the keepers have ended its access. */
export async function endAccess(
  { terminal, signal }: CommandContext,
  state: string,
  machine: string,
  waitMs: number,
): Promise<EndedAccess> {
  const { revokeMachine, untilRevoked } = await import('@meridian/deploy/certs')
  const hasCa = (await asStateOwner(() => revokeMachine(state, machine))) === 'server'
  const left = await untilRevoked(state, waitMs, signal, (text) => terminal.progress(printable(text)))
  const lines =
    left === undefined
      ? [`${machine} has no access any more`, AFTERWARDS]
      : [left.text, ...(left.isStopped ? [] : [WHILE_BEHIND]), `To wait again: meridian certs revoke ${machine}`]
  return { hasCa, pending: left?.text ?? null, lines: ['all tokens have ended', ...lines].map(printable) }
}
