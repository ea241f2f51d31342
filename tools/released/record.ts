/**
 * `node tools/released/record.ts [CHECKOUT]`: replaces the snapshots by what a release offers, and stores a cluster and a
 * backup of its format if there is none yet. Default: this checkout.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { brotliCompressSync, constants } from 'node:zlib'
import { tempDir } from '../../packages/testkit/src/index.ts'
import { commandFields, routeFields } from './json-fields.ts'
import { whileUp } from './lab-of.ts'
import { postgresFields } from './postgres-fields.ts'
import { BASE_PORT, writeSample } from './sample-data.ts'
import { writeSnapshot, STORED } from './snapshots.ts'

const ROOT = join(import.meta.dirname, '..', '..')
const home = resolve(process.argv[2] ?? ROOT)
const releaseFile = join(home, 'packages/topology/src/release.ts')
const format = existsSync(releaseFile) ? Number(/ format: (\d+),/.exec(readFileSync(releaseFile, 'utf8'))?.[1]) : 1
/** Earlier formats have neither TLS nor backups, and lack most of the commands. */
const isRecent = format >= 3

await using folder = await tempDir('release-')
const data = join(folder.path, 'cluster')
/** Without TLS: private keys do not belong into a repository, and certificates expire. */
const flags = ['--base-port', String(BASE_PORT), ...(isRecent ? ['--insecure'] : [])]

await whileUp(home, data, flags, async (run) => {
  await writeSample(run)
  if (isRecent) await run('backup', 'create', '--to', join(folder.path, 'backup'))
})
const archive = join(STORED, `format-${format}.tar.br`)
if (!existsSync(archive)) {
  // Logs, rendered files and the lab's own are made again at each start, and name this machine.
  const left = ['*.log', 'logs', 'cluster/wan', 'cluster/regions', 'lock*'].map((pattern) => `--exclude=${pattern}`)
  const args = ['--create', '--sparse', '--owner=0', '--group=0', ...left, '-C', folder.path, '.']
  const tar = execFileSync('tar', [...args, '-C', home, 'regions/topology.yaml', 'regions/wan'], {
    maxBuffer: Infinity,
  })
  writeFileSync(archive, brotliCompressSync(tar, { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } }))
}
if (isRecent) {
  await whileUp(home, data, flags, async (run) => {
    writeSnapshot('fields', [
      ...(await routeFields([join(home, 'meridian')], data)),
      ...(await commandFields(run, folder.path)),
    ])
  })
  const image = join(import.meta.dirname, 'proto.binpb')
  execFileSync(join(ROOT, 'node_modules/.bin/buf'), [
    'build',
    join(home, 'proto'),
    '--exclude-source-info',
    '-o',
    image,
  ])
}
if (format >= 5) writeSnapshot('postgres-fields', await postgresFields(home))
