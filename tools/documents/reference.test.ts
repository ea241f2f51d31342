import { expect, it } from 'vitest'
import { groupedCommands } from '../../packages/cli/src/program/grouped-help.ts'
import { checkoutProgram } from '../checkout/program.ts'
import { commandsPage, errorCodesPage, refusalsPage } from './reference.ts'

it('every command has a group in the help', () => {
  expect(
    groupedCommands(checkoutProgram(), true)
      .get('Other commands')
      ?.map((each) => each.name()),
  ).toBeUndefined()
})

it('the reference pages are those that the source generates', async () => {
  await expect(commandsPage(checkoutProgram({ env: {} }))).toMatchFileSnapshot('../../docs/reference/all-commands.md')
  await expect(errorCodesPage()).toMatchFileSnapshot('../../docs/reference/error-codes.md')
  await expect(refusalsPage()).toMatchFileSnapshot('../../docs/reference/refusals.md')
})
