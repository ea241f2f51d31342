import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { readPems } from '@meridian/loop'
import { tempDir } from '@meridian/testkit'
import { MOVE_ABORTED } from '../command-error.ts'
import { httpApi } from '../http-api.ts'
import { meridian } from '../meridian.ts'
import { startPostgresCluster } from '../postgres-cluster.ts'
import type { ClusterSite, PostgresCluster } from '../postgres-cluster.ts'

export interface Scene {
  readonly cluster: PostgresCluster
  readonly us: ClusterSite
  readonly eu: ClusterSite
  readonly ap: ClusterSite
  /** `exit 0`, and what it has printed. `FILES` is a folder with inputs, `DATA` that of the cluster, `SHARD_20` the shard of a tenant. */
  readonly command: (line: string) => Promise<string>
  /** `status 200`, and the body. @param line method, path, and JSON without spaces */
  readonly route: (line: string) => Promise<string>
}

const AS_REPLICA = 'begin; set local meridian.ddl = on; set local session_replication_role = replica'

/**
 * Commands and routes go to us-east. Only a person takes the ranges over. They are:
 *
 * 1. `shop/` in us-east. Its stream to eu-west stands still on a duplicate key.
 * 2. `shop/10` in us-east, followed by ap-southeast.
 * 3. `shop/20` in ap-southeast, followed by us-east.
 * 4. `shop/42` in us-east, without a standby. Its residency forbids ap-southeast, which has a row of it.
 * 5. `shop/43`: the same, without such a row.
 */
export async function setScene(stack: AsyncDisposableStack): Promise<Scene> {
  const cluster = stack.use(await startPostgresCluster())
  const { world, until } = cluster
  const [us, eu, ap] = cluster.sites as [ClusterSite, ClusterSite, ClusterSite]
  const files = stack.use(await tempDir('verdicts-')).path
  const names = new Map(Object.entries({ FILES: files, DATA: world.dataDir }))
  const filled = (text: string): string => text.replaceAll(/FILES|DATA|SHARD_\d+/g, (name) => names.get(name) ?? name)
  const command = async (line: string): Promise<string> => {
    const args = line.split(' ').map(filled)
    const { code, out, err } = await meridian(world.dataDir, ...args)
    return `exit ${code}\n${out}${err}`
  }
  const inTurn = async (...lines: readonly string[]): Promise<void> => {
    for (const line of lines) await until(line, () => cluster.command(filled(line)), MOVE_ABORTED)
  }
  await mkdir(join(files, 'migrations'))
  await writeFile(join(files, 'tables.yaml'), 'keyspace: shop\ncolumn: tenant_id\ntables: [accounts]\n')
  await writeFile(join(files, 'migrations/1_note.sql'), 'alter table accounts add note text')
  for (const size of [8, 16])
    await writeFile(join(files, `${size}.yaml`), `pool: shop\nvalues: { work_mem: ${size}MB }\n`)

  await cluster.settled()
  await inTurn('schema baseline shop', 'parameters apply FILES/8.yaml --soak 0', 'config set drills on')
  await inTurn(...[10, 20, 42, 43].map((tenant) => `shard split shop/${tenant}`))
  await Promise.all([
    inTurn(`range standbys shop/10 --set ${ap.id}`),
    inTurn(`range transfer shop/20 --to ${ap.id}`, `range standbys shop/20 --set ${us.id}`),
    ...['shop/42', 'shop/43'].map((key) =>
      inTurn(`range standbys ${key} --set none`, `residency set ${key} --regions ${us.id},${eu.id}`),
    ),
  ])
  await until('all copies are in sync', async () => (await command('replication list')).endsWith('\n8 in sync\n'))
  const { shards } = JSON.parse(await cluster.command('shard list --json')) as { shards: { shardId: string }[] }
  for (const [at, tenant] of [1, 10, 20].entries()) names.set(`SHARD_${tenant}`, shards[at]?.shardId ?? '')
  const desired = await cluster.command('export')
  await writeFile(join(files, 'cluster.yaml'), desired)

  await ap.sql(`${AS_REPLICA}; insert into accounts values (42, 1, 0); commit`)
  await eu.sql(`${AS_REPLICA}; insert into accounts values (1, 1, 0); commit`)
  await until('the owner takes the same key', () => us.sql('insert into accounts values (1, 1, 5)'))
  await until('the stream has stopped', async () =>
    (await eu.get('agent', '/readyz')).includes('stands still at the row'),
  )

  const port = world.regions[0]?.servers[0]?.split(':')[1]
  const api = httpApi(`127.0.0.1:${port}`, await readPems(join(world.dataDir, 'certs/issued/local')))
  const route = async (line: string): Promise<string> => {
    const { status, body } = await api.call(filled(line), { body: line.split(' ')[2] })
    return `status ${status}\n${JSON.stringify(body)}`
  }
  return { cluster, us, eu, ap, command, route }
}
