import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { LinkedAbort } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { Measured, PartName } from './price-lines.ts'
import type { Trial } from './trial.ts'

/** Only ends a part that hangs. The longest part takes about two minutes. */
const PART_MINUTES_MAX = 5

export interface Part<Cluster> {
  readonly name: PartName
  /** @param cluster starts the cluster, unless an earlier part has left one */
  readonly measure: (trial: Trial, cluster: () => Promise<Cluster>) => Promise<Measured>
}

export type Outcome = Measured & { readonly part: PartName; readonly rejected?: string }

/**
 * Runs the parts on one release, and yields the outcome of each. They share a cluster. A part that fails may have left it
 * in any state, so the remaining parts get a new one, and the folder with the old one's logs is kept.
 */
export async function* measureRelease<Cluster extends AsyncDisposable>(
  given: Trial,
  parts: readonly Part<Cluster>[],
  openCluster: (trial: Trial) => Promise<Cluster>,
): AsyncGenerator<Outcome> {
  if (parts.length === 0) return
  await mkdir(given.folder, { recursive: true })
  const folder = await mkdtemp(join(given.folder, 'run-'))
  using stop = new LinkedAbort(given.signal)
  await using open = new AsyncDisposableStack()
  let cluster: Cluster | undefined
  for (const [at, { name, measure }] of parts.entries()) {
    const trial = {
      ...given,
      folder,
      signal: stop.signal,
      progress: (text: string) => given.progress(`${name}: ${text}`),
    }
    const start = async (): Promise<Cluster> => {
      trial.progress('starting three regions')
      return open.use(await openCluster(trial))
    }
    try {
      // The signal stops the cluster, which also ends the queries that wait for it.
      using _limit = setTimeout(() => stop.abort(), 60_000 * PART_MINUTES_MAX)
      trial.progress('begins')
      yield { part: name, ...(await measure(trial, async () => (cluster ??= await start()))) }
    } catch (error) {
      given.signal.throwIfAborted()
      const rejected = stop.signal.aborted ? `it took more than ${PART_MINUTES_MAX} minutes` : messageOf(error)
      trial.progress(`not measured: ${rejected}\nThe logs are in ${folder}`)
      yield { part: name, figures: {}, breakdowns: {}, rejected }
      await open.disposeAsync()
      stop.abort()
      return yield* measureRelease(given, parts.slice(at + 1), openCluster)
    }
  }
  await open.disposeAsync()
  await rm(folder, { recursive: true, force: true, maxRetries: 3 })
}
