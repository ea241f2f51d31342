/** A keeper leaves a note beside the certificate of each server. So `status` and the alerts show that it fails, or has ended. */
import { join } from 'node:path'
import { z } from 'zod'
import { readIfThere } from '../../rendered-folder.ts'
import { timeText } from '../certificate-facts.ts'
import { inspectFolder } from '../certificate-state.ts'
import { writeTogether } from '../credential-files.ts'

const NOTE_FILE = 'keeper.json'

const noteSchema = z.object({
  /** Without a newer note by then, the keeper does not run. */
  untilMs: z.number(),
  problems: z.array(z.string()),
})

export const leaveNote = (folder: string, note: z.output<typeof noteSchema>): Promise<void> =>
  writeTogether([[join(folder, NOTE_FILE), JSON.stringify(note)]])

/** What is wrong with the renewal of certificates. Without a keeper, only a CA that ends soon is. */
export async function keeperProblem(folder: string, nowMs: number): Promise<string | undefined> {
  const text = await readIfThere(join(folder, NOTE_FILE))
  if (text === undefined) {
    const { validity, problem } = await inspectFolder(folder, nowMs)
    return validity === 'expires soon' ? problem && `the certificate in ${folder} ${problem}: renew the CA` : undefined
  }
  const { untilMs, problems } = noteSchema.parse(JSON.parse(text))
  if (nowMs <= untilMs) return problems.length === 0 ? undefined : problems.join('; ')
  return `the keeper of this machine is silent since ${timeText(untilMs)}: start "meridian certs keep", or delete ${join(folder, NOTE_FILE)} if you renew by hand`
}
