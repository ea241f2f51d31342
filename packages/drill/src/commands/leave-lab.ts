import { globSync } from 'node:fs'
import { cp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { CommandContext } from '@meridian/cli'
import { messageOf } from '@meridian/topology'
import type { DrillResult } from '../result/drill-result.ts'

/** In the report's folder. */
const LOGS_FOLDER = 'logs'

/**
 * Removes the folder of a lab that has stopped. Unless the drill has passed, the logs are first copied beside its report. After
 * a failure the data stays too.
 *
 * @param verdict undefined if the drill has none, as after an interrupt or an error in the start of its lab
 */
export async function leaveLab(
  terminal: Pick<CommandContext['terminal'], 'note'>,
  dataDir: string,
  reportFolder: string,
  verdict: DrillResult['verdict'] | undefined,
): Promise<void> {
  if (verdict !== 'passed') {
    const folder = join(reportFolder, LOGS_FOLDER)
    try {
      const logs = globSync(['**/*.log', '**/*.log.1'], { cwd: dataDir })
      for (const log of logs) await cp(join(dataDir, log), join(folder, log))
      if (logs.length > 0) terminal.note(`the logs of the lab are in ${folder}`)
    } catch (error) {
      return terminal.note(`the logs of the lab stay in ${dataDir}, because copying them failed: ${messageOf(error)}`)
    }
  }
  if (verdict === 'failed') terminal.note(`the data of the lab is kept in ${dataDir}`)
  else await rm(dataDir, { recursive: true, force: true })
}
