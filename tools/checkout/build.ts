/** `node build.ts FOLDER`: makes a build for `tools/launcher/build.sh`, and removes the unused ones beside it. */
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path'
import { joinSources } from '../bundle/compile.ts'
import { removeUnusedBuilds } from './unused-builds.ts'

const ROOT = join(import.meta.dirname, '../..')
const [, , folder = ''] = process.argv

await mkdir(folder, { recursive: true })
await writeFile(join(folder, 'users'), `${process.ppid}\n`)
await joinSources(ROOT, folder, { lab: true, toHome: relative(folder, ROOT), sourcemap: false })
await removeUnusedBuilds(dirname(folder))
