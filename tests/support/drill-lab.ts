import { join } from 'node:path'
import type { DrillResult } from '../../packages/drill/src/result/drill-result.ts'
import { parseAddress, rows, withDatabase } from '@meridian/postgres'
import { readWorldFile } from '@meridian/cli'
import { tempDir } from '@meridian/testkit'
import { CommandError, MOVE_ABORTED, untilWith } from './command-error.ts'
import { meridianProcess } from './meridian-process.ts'
import { meridian } from './meridian.ts'
import { upPostgres } from './running-lab.ts'

export const PATIENT = { timeoutMs: 180_000, everyMs: 1000 }

export type DrillLab = Awaited<ReturnType<typeof openDrillLab>>

/** A lab with PostgreSQL for several drills. @param more for `meridian up` */
export async function openDrillLab(stack: AsyncDisposableStack, ...more: readonly string[]) {
  const folder = stack.use(await tempDir('drills-')).path
  const data = join(folder, 'world')
  stack.use(await upPostgres(data, more))
  const { regions } = await readWorldFile(data)
  const run = async (line: string, program = meridian): Promise<string> => {
    const { code, out, err } = await program(data, ...line.split(' '))
    if (code !== 0) throw new CommandError(line, code, out + err)
    return out || 'done'
  }
  return {
    folder,
    data,
    /** Repeats each line until it succeeds. */
    async inTurn(...lines: readonly string[]): Promise<void> {
      for (const line of lines) await untilWith(PATIENT)(line, () => run(line), MOVE_ABORTED)
    },
    /** Only the program of a checkout has these commands. */
    lab: (line: string) => run(`lab ${line}`, meridianProcess),
    /** Through the proxy of a region. @param database such as `shop/42` */
    sql(region: string, database: string, text: string) {
      const address = parseAddress(regions.find(({ id }) => id === region)?.postgres ?? '')
      return withDatabase({ ...address, database }, (db) => rows<Record<string, unknown>>(db, text))
    },
    async drill(
      named: string,
      ...settings: readonly string[]
    ): Promise<DrillResult & { folder: string; told: string }> {
      const sets = settings.flatMap((setting) => ['--set', setting])
      const { out, err } = await meridianProcess(data, 'drill', 'run', named, ...sets, '--out', folder, '--json')
      const result = JSON.parse(out)
      if (result.error !== undefined) throw new Error(`${result.error.message}\n${err}`)
      // After a drill that has failed, the servers heal the cluster before they allow the next one.
      if (result.verdict !== 'passed') await meridian(data, 'drill', 'cleanup')
      return { ...result, told: `${result.why}\n${err}` }
    },
  }
}
