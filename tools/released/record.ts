/**
 * `node tools/released/record.ts [CHECKOUT]`: replaces the snapshots by what a release offers. If its format or its schema
 * `meridian` is new, it also stores a cluster. Default: this checkout.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { tempDir } from '../../packages/testkit/src/index.ts'
import { store, storedVersions } from './archive.ts'
import { commandFields, routeFields } from './json-fields.ts'
import { whileUp } from './lab-of.ts'
import { storeMachine } from './machine-sample.ts'
import { postgresFields } from './postgres-fields.ts'
import { storePostgres } from './postgres-sample.ts'
import { BASE_PORT, writeSample } from './sample-data.ts'
import { writeSnapshot } from './snapshots.ts'

const ROOT = join(import.meta.dirname, '..', '..')
const home = resolve(process.argv[2] ?? ROOT)
const numberIn = (file: string, pattern: RegExp): number =>
  Number(pattern.exec(readFileSync(join(home, file), 'utf8'))?.[1])
const format = numberIn('packages/topology/src/release.ts', / format: (\d+),/)
const schema = numberIn('packages/postgres/src/stored/installation.ts', /SCHEMA_VERSION = (\d+)/)

await using folder = await tempDir('release-')
const data = join(folder.path, 'cluster')
/** Without TLS: private keys do not belong into a repository, and certificates expire. */
const flags = ['--base-port', String(BASE_PORT), '--insecure']

await whileUp(home, data, flags, async (run) => {
  await writeSample(run)
  await run('backup', 'create', '--to', join(folder.path, 'backup'))
})
if (!storedVersions('format').includes(format))
  store('format', format, ['-C', folder.path, '.', '-C', home, 'regions/topology.yaml', 'regions/wan'])
await whileUp(home, data, flags, async (run) => {
  writeSnapshot('fields', [
    ...(await routeFields([join(home, 'meridian')], data)),
    ...(await commandFields(run, folder.path)),
  ])
})
const image = join(import.meta.dirname, 'proto.binpb')
execFileSync(join(ROOT, 'node_modules/.bin/buf'), ['build', join(home, 'proto'), '--exclude-source-info', '-o', image])
writeSnapshot('postgres-fields', await postgresFields(home))
if (!storedVersions('schema').includes(schema)) await storePostgres(home, schema)
if (!storedVersions('machine').includes(format)) await storeMachine(home, format)
