import { EventEmitter } from 'node:events'
import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { confirm } from './confirm.ts'
import { recordedProgram } from '../../test/recorded-run.ts'

function asked(typed: string, options: { readonly tty: boolean; readonly given?: boolean }) {
  const stdin = Object.assign(new PassThrough(), { isTTY: options.tty })
  stdin.end(typed)
  const { program, stderr } = recordedProgram({
    stdin,
    signals: new EventEmitter(),
    ...(options.tty ? { columns: 80 } : {}),
  })
  return { stderr, answer: confirm(program.context(), options.given ?? false, 'us is given up.', 'us') }
}

test('only the requested word confirms a command', async () => {
  const { answer, stderr } = asked('us\n', { tty: true })
  await answer
  expect(stderr).toEqual(['us is given up. Type us to continue:\n'])
  await expect(asked('yes\n', { tty: true }).answer).rejects.toMatchObject({ code: 'INTERRUPTED' })
  await expect(asked('', { tty: true }).answer).rejects.toMatchObject({ code: 'INTERRUPTED' })
})

test('no question is asked if the answer was given as an option, or if there is no terminal', async () => {
  const agreed = asked('', { tty: false, given: true })
  await agreed.answer
  expect(agreed.stderr).toEqual([])
  await expect(asked('us\n', { tty: false }).answer).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})
