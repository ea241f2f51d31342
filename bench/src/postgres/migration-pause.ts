import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { findPostgres } from '@meridian/postgres'
import { distributionOf } from '../distribution.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { Shop, SHOP } from './shop.ts'
import type { ShopOptions } from './shop.ts'

/** The time differs between the databases, so the row is also copied. */
const UPDATE = 'update documents set body = clock_timestamp() where tenant = 0 and id = 1'

export interface MigrationPauseOptions extends ShopOptions {
  /** The two sizes of the table in which one row is updated. */
  readonly fewRows: number
  readonly manyRows: number
}

/** How long `meridian schema run`, in the owner's region, pauses the writes. It takes the command's own figures. */
export async function runMigrationPause(options: MigrationPauseOptions): Promise<SpeedLine[]> {
  const { fewRows, manyRows } = options
  // Each size gets a cluster: a first copy brings millions of rows far sooner than a stream.
  await using small = await Shop.open(options, 1, { documents: fewRows })
  const { owner, standby, third, cluster } = small
  const farthestMs = Math.max(...[standby, third].map(({ id }) => cluster.world.matrix.rttMs(owner.id, id)))
  const trips = (await pauseMs(options, small, (round) => `alter table accounts add note_${round} text`)) / farthestMs
  const few = await pauseMs(options, small, () => UPDATE)
  await small[Symbol.asyncDispose]()
  await using large = await Shop.open(options, 1, { documents: manyRows })
  const many = await pauseMs(options, large, () => UPDATE)
  return [
    speedLine('schema run, pause of ADD COLUMN', 'round trips', trips, { most: 8 }),
    speedLine(`schema run, pause of an update of one row in ${figure(manyRows)}`, 'ms', many, { within: 1.5 }, [
      `one in ${figure(fewRows)}`,
      few,
    ]),
  ]
}

/** The median of one run with a statement for each round. One more comes first, and warms the sessions up. */
async function pauseMs(
  { binaries, rounds, signal, progress }: ShopOptions,
  { owner, cluster }: Shop,
  statement: (round: number) => string,
): Promise<number> {
  const psql = [join(findPostgres()[0].bin, 'psql'), '-Xq', '-v', 'ON_ERROR_STOP=1']
  const statements = Array.from({ length: rounds + 1 }, (_, round) => ['-c', statement(round)]).flat()
  const command = ['--region', owner.id, 'schema', 'run', SHOP, '--json', '--pause', '60s', '--']
  const words = [binaries.main, '--data', cluster.world.dataDir, ...command, ...psql, ...statements]
  const { stdout } = await promisify(execFile)(process.execPath, words, { signal })
  const { pauses }: { pauses: { ms: number }[] } = JSON.parse(stdout)
  progress(`${statement(0)}: pauses of ${pauses.map(({ ms }) => ms).join(', ')} ms`)
  return distributionOf(pauses.slice(1).map(({ ms }) => ms)).p50
}
