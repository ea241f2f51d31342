import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { World } from '@meridian/lab'
import { distances } from '../../commands/distances.ts'
import { worldOptions } from '../../commands/world-options.ts'
import type * as BenchWorld from '../../latency-tax/bench-world.ts'
import type { Trial } from '../trial.ts'
import { recorderOption } from './request-log.ts'

/** Starts a release's cluster of `bench latency-tax`, which has servers, etcd and NATS, and no databases. `open` owns it. */
export async function openControlPlane(trial: Trial, open: AsyncDisposableStack): Promise<World> {
  const { home, folder, basePort, signal } = trial
  const release = (await import(
    pathToFileURL(join(home, 'bench/src/latency-tax/bench-world.ts')).href
  )) as typeof BenchWorld
  const given = { topology: 'aws-3', rate: '1', basePort: String(basePort), data: folder, out: folder }
  const options = { ...(await worldOptions(given, signal)), ...(await distances(given)), onWorld: () => {} }
  const binaries = { ...options.binaries, main: await programOf(home) }
  // The servers inherit the environment of this process.
  const usual = process.env['NODE_OPTIONS'] ?? ''
  open.defer(() => void (process.env['NODE_OPTIONS'] = usual))
  process.env['NODE_OPTIONS'] = recorderOption(trial)
  return (await release.openBenchWorld({ ...options, binaries }, open)).world
}

/** The file that the launcher of a release runs. */
async function programOf(home: string): Promise<string> {
  if (process.env['MERIDIAN_SOURCES']) return join(home, 'tools/checkout/main.ts')
  const [checksum = ''] = (await readFile(join(home, '.cache/builds/last'), 'utf8')).split(' ')
  return join(home, '.cache/builds', checksum, 'main.mjs')
}
