import { z } from 'zod'
import { printable, tableLines } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { MeridianError } from '@meridian/topology'
import { drillFile } from '../file/drill-file.ts'
import { catalogue, readDrill } from '../file/read-drill.ts'
import { needsLab } from '../file/step-kinds.ts'

export const drillSchema = (): object => z.toJSONSchema(drillFile, { io: 'input', reused: 'ref' })

export async function list({ terminal }: CommandContext): Promise<void> {
  const all = await Promise.all((await catalogue()).map(async (name) => (await readDrill(name)).drill))
  const drills = all.map(({ name, description, steps }) => ({ name, description, labOnly: steps.some(needsLab) }))
  terminal.show(
    () => ({ drills }),
    () =>
      tableLines(
        [{ title: 'name' }, { title: 'runs in' }, { title: 'what must happen', wrap: true }],
        drills.map(({ name, labOnly, description }) => [name, labOnly ? 'lab' : 'any', printable(description.trim())]),
        terminal.layout,
      ),
  )
}

export async function show(
  { terminal }: CommandContext,
  named: string | undefined,
  options: { readonly set?: readonly string[]; readonly schema?: boolean },
): Promise<void> {
  if ((options.schema === true) === (named !== undefined))
    throw new MeridianError('INVALID_ARGUMENT', 'name one drill, or use --schema; see: meridian drill list')
  if (named === undefined) return terminal.document(drillSchema())
  const { drill, text } = await readDrill(named, options.set)
  terminal.show(
    () => ({ drill }),
    () => fileLines(text),
  )
}

/** The text of a drill file, for the terminal. */
export const fileLines = (text: string): string[] =>
  text
    .trimEnd()
    .split(/\r?\n/)
    .map((line) => printable(line))
