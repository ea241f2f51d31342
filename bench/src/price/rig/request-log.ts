import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { HOME } from '@meridian/cli'
import { tally } from '../amounts.ts'
import type { Amounts } from '../price-lines.ts'
import { rest, within } from '../trial.ts'
import type { Period, Trial } from '../trial.ts'

/** The recorder writes its file every two seconds. */
const FLUSH_SECONDS = 2.5
const fileOf = ({ folder }: Trial): string => join(folder, 'requests.log')

/** The option that makes a Node process record its gRPC traffic. */
export const recorderOption = (trial: Trial): string =>
  `--import=${pathToFileURL(join(HOME, 'bench/src/price/rig/request-recorder.ts')).href}?to=${encodeURIComponent(fileOf(trial))}`

/** Counts the requests and the further messages on open streams, by sender and method, and multiplies them by `factor`. */
export async function grpcTraffic(
  trial: Trial,
  periods: readonly Period[],
  factor: number,
): Promise<{ requests: Amounts; messages: Amounts }> {
  await rest(trial, FLUSH_SECONDS)
  const events = (await readFile(fileOf(trial), 'utf8')).split('\n').map((line) => {
    const [atMs, kind, name = ''] = line.split('\t')
    return { atMs: Number(atMs), kind, name }
  })
  const chosen = periods.flatMap((period) => within(events, period))
  const count = (wanted: string): Amounts =>
    tally(
      chosen.flatMap(({ kind, name }) => (kind === wanted ? name : [])),
      factor,
    )
  return { requests: count('request'), messages: count('message') }
}
