import { join } from 'node:path'
import { connect } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { parseAddress, unclaimedRanges, withDatabase } from '@meridian/postgres'
import { AccessServiceDefinition } from '@meridian/protocol'
import { EMPTY_KEY, operationId, poolName, regionId } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { secretFiles } from '../world/database-plan.ts'
import type { WorldPostgres } from '../world/database-plan.ts'
import { until } from '../world/until.ts'
import type { World } from '../world/world.ts'

const OPEN_MS_MAX = 120_000

/**
 * Lets the proxies read the map, and creates and opens the keyspace of the databases, unless it exists. The first region owns it, and the
 * second is its standby. Resolves when the owner's agent has claimed all keys.
 *
 * @param bounds keys at which its second and later ranges start
 */
export async function openPostgresKeyspace(
  context: CommandContext,
  world: World,
  { tables: { keyspace } }: { readonly tables: Pick<WorldPostgres['tables'], 'keyspace'> },
  bounds: readonly Key[] = [],
): Promise<void> {
  const regions = world.regions.flatMap(({ id, database }) => (database ? [{ id: regionId(id), database }] : []))
  const [owner, ...others] = regions
  if (owner === undefined) return
  const isClaimed = (): Promise<boolean> =>
    withDatabase(parseAddress(owner.database.url), async (db) => (await unclaimedRanges(db)).length === 0)
  if (await isClaimed()) return
  const { signal } = context
  const call = { timeoutMs: context.options.timeoutMs, signal }
  const options = { ...context.options, data: world.dataDir, servers: [], nats: [], region: undefined }
  await using connection = await connect({ ...context, options }, { need: 'nothing' })
  const { calls, control } = connection.client
  await until(`the keyspace ${keyspace} is not created`, OPEN_MS_MAX, signal, async () => {
    if ((await control.list(undefined, false, call)).ranges.some((range) => range.keyspace === keyspace)) return true
    for (const { database } of world.regions[0]?.tls === undefined ? [] : regions)
      await calls
        .of(AccessServiceDefinition, call)
        .grantRoles({ subject: `client:${database.proxyId}`, roles: ['router'] })
    const standbys = others.slice(0, 1).map(({ id }) => id)
    const operation = operationId(`create-${keyspace}`)
    return control.createKeyspace(operation, keyspace, owner.id, standbys, { ...call, pool: poolName(keyspace) })
  })
  await until(`the keyspace ${keyspace} is not open`, OPEN_MS_MAX, signal, async () => {
    if ((await control.lookup(keyspace, EMPTY_KEY, false, call)).status !== 'vacant') return true
    if (bounds.length > 0) await control.split(operationId(`split-${keyspace}`), keyspace, bounds, [], call)
    const openings = [EMPTY_KEY, ...bounds].map((start) => ({ start, shardBounds: [] }))
    return control.open(operationId(`open-${keyspace}`), keyspace, openings, call)
  })
  await until(`the agent of ${owner.id} has not opened ${keyspace}`, OPEN_MS_MAX, signal, async () =>
    (await isClaimed()) ? true : undefined,
  )
}

/** What to try next. @param command makes a line that suggests a command */
export function postgresLines(
  world: World,
  { programs, tables: { keyspace } }: WorldPostgres,
  command: (purpose: string, args: string) => string,
): string[] {
  const [first, second] = world.regions
  const psql = `PGPASSFILE=${word(secretFiles(world.dataDir).pgpass)} ${word(join(programs.bin, 'psql'))}`
  return [
    `Connect to tenant 42 through the proxy of ${first?.id}:`,
    `  ${psql} -h 127.0.0.1 -p ${first?.database?.proxyPort} -U app ${keyspace}/42`,
    command('Move the tenant meanwhile', `tenant move ${keyspace}/42 --to ${second?.id}`),
  ]
}

/** For a shell. */
const word = (text: string): string => (/^[\w./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`)
