import type { Operations } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import { persistently as untilAnswered } from '@meridian/operations/context'
import type { Operation } from '@meridian/protocol'
import { formatMs, operationId, transferWords } from '@meridian/topology'
import { phaseLine } from '../print/transfer.ts'
import type { CommandContext } from '../program/program.ts'
import { beginProgress, lookAgain } from './transfer-progress.ts'
import type { TransferProgress } from './transfer-progress.ts'

/** Pause between two checks of an operation, ms. Short enough to tell its phases apart. */
export const LOOK_EVERY_MS = 100
/** A long copy leaves a line so often, ms: a log or a pipe gets no progress line. */
export const NOTE_EVERY_MS = 15_000

/**
 * Repeats a call that is safe to repeat until it gets an answer or the command times out. The operation itself goes
 * on in any case.
 *
 * @throws MeridianError of the last try; the signal's reason when interrupted
 */
export function persistently<T>(
  { clock, signal, terminal, options }: CommandContext,
  call: () => Promise<T>,
): Promise<T> {
  return untilAnswered({ clock, signal, report: terminal, timeoutMs: options.timeoutMs }, call)
}

/** Follows a transfer until it ends and prints a line for each phase. */
export async function followTransfer(
  context: CommandContext,
  operations: Pick<Operations, 'get'>,
  begun: Operation,
  beganMs: number,
): Promise<TransferProgress> {
  const { terminal, clock, signal, options } = context
  const operation = operationId(begun.operation)
  const sinceMs = (): number => clock.nowMs() - beganMs
  let progress = beginProgress(begun, sinceMs())
  terminal.note(phaseLine(progress))
  let noted = { note: '', atMs: sinceMs() }
  const look = async (): Promise<TransferProgress> => {
    const seen = await persistently(context, () => operations.get(operation, { timeoutMs: options.timeoutMs, signal }))
    const next = lookAgain(progress, seen, sinceMs())
    if (next.phases.length > progress.phases.length) terminal.note(phaseLine(next))
    progress = next
    if (seen.phase === 'follow' && seen.note !== noted.note && sinceMs() - noted.atMs >= NOTE_EVERY_MS) {
      noted = { note: seen.note, atMs: sinceMs() }
      terminal.note(`${formatMs(noted.atMs).padStart(8)}  ${transferWords(seen)}`)
    }
    if (!seen.ended) terminal.progress(`${formatMs(sinceMs()).padStart(8)}  ${transferWords(seen)}`)
    return next
  }
  return pollUntil(look, (seen) => seen.operation.ended, { clock, signal, everyMs: LOOK_EVERY_MS, first: progress })
}
