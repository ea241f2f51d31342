import { RolloutServiceDefinition } from '@meridian/protocol'
import {
  keyspaceName,
  makeVersion,
  NO_VERSION,
  operationId,
  regionId,
  schemaSubject,
  tablePages,
  textBatches,
} from '@meridian/topology'
import type { KeyspaceName, TableDefinition } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { OutageWorld } from './outage-world.ts'
import type { OutageOptions } from './outage-world.ts'

const SMALL = 100
const VERSIONS = 10
/** Runs differ by this much. */
const RATIO_MAX = 1.1
const WARM_UP = 1000
/** Keeps one caller below its limit of calls per second, ms. */
const PAUSE_MS = 2
const ROLLOUT_MS_MAX = 600_000

/** Each version adds a column to every table, so no two versions share a page. */
function tableOf(index: number, version: number): TableDefinition {
  const name = `table_${index}`
  const columns = Array.from({ length: version }, (_, at) => ({
    name: `c${at}`,
    type: 'bigint',
    notNull: true,
    default: '',
    generated: '',
    collation: '',
  }))
  return {
    schema: 'public',
    name,
    tenantColumn: 'c0',
    columns,
    constraints: [],
    indexes: [],
    replicaIdentity: 'full',
    identityIndex: '',
    partitionBy: '',
    partitions: [],
    sql: `CREATE TABLE ${name} (${columns.map((column) => `${column.name} bigint NOT NULL`).join(', ')});`,
  }
}

/** Rolls out two schemas, and asks one server for tables of both, in turns. */
export async function runDefinitionCost(
  options: OutageOptions & { readonly samples: number; readonly tables: number },
): Promise<SpeedLine[]> {
  const { clock, signal, samples, tables, progress } = options
  await using world = await OutageWorld.open(options)
  const [home] = world.world.regions
  if (home === undefined) throw new Error('assertion: a whole cluster')
  const client = world.client(home.id)
  const rollouts = client.calls.of(RolloutServiceDefinition, { signal, timeoutMs: ROLLOUT_MS_MAX })

  const prepare = async (keyspace: KeyspaceName, count: number) => {
    await client.control.createKeyspace(operationId(`create-${keyspace}`), keyspace, regionId(home.id), [], { signal })
    let parent = NO_VERSION
    for (let version = 1; version <= VERSIONS; version += 1) {
      const texts = tablePages(Array.from({ length: count }, (_, index) => tableOf(index, version)))
      const made = makeVersion({ subject: schemaSubject(keyspace), parent, label: String(version), texts })
      for (const batch of textBatches(made.texts)) await rollouts.putTexts({ texts: batch, validateOnly: false })
      parent = made.version
      progress(`${keyspace}: stored version ${version}`)
    }
    await rollouts.startRollout({
      operation: `roll-${keyspace}`,
      kind: 'schema',
      name: keyspace,
      digest: parent.digest,
      policy: { soak: '0', maxFailurePercent: 0, patience: '10m', autoRollback: false, regions: [] },
      oneStep: true,
      checkOnly: false,
      hints: {},
      validateOnly: false,
      reason: '',
      requester: 'bench',
    })
    await client.schemas.waitFor(keyspace, parent.label, { signal, timeoutMs: ROLLOUT_MS_MAX })
    progress(`${keyspace}: rolled out`)
    return { keyspace, count }
  }
  const sizes = [await prepare(keyspaceName('small'), SMALL), await prepare(keyspaceName('large'), tables)]

  const compare = async (asked: 'any' | 'the active'): Promise<SpeedLine> => {
    const sides = sizes.map((size) => ({ ...size, tookMs: [] as number[] }))
    for (let pair = -WARM_UP; pair < samples; pair += 1) {
      const version = asked === 'any' ? String(1 + Math.floor(Math.random() * VERSIONS)) : ''
      for (const { keyspace, count, tookMs } of pair % 2 === 0 ? sides : sides.toReversed()) {
        const name = `table_${Math.floor(Math.random() * count)}`
        const fromMs = clock.nowMs()
        const { table } = await client.schemas.table(keyspace, name, { version, signal })
        if (pair >= 0) tookMs.push(clock.nowMs() - fromMs)
        if (table.columns.length !== Number(version || VERSIONS))
          throw new Error(`assertion: ${name} of another version`)
      }
      if (pair % 500 === 0) progress(`${asked} version: ${pair + WARM_UP} of ${samples + WARM_UP} pairs of calls`)
      await clock.sleep(PAUSE_MS, signal)
    }
    const [smallMs = 0, largeMs = 0] = sides.map(({ tookMs }) => distributionOf(tookMs).p50)
    const what = `${figure(tables)} tables: a table of ${asked} version, p50`
    return speedLine(what, 'ms', largeMs, { within: RATIO_MAX }, [`${SMALL} tables`, smallMs])
  }
  return [await compare('the active'), await compare('any')]
}
