// Generates what the HTTP API has from the protos. With --check, it fails if a file that git keeps is stale.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { apiMethods, registryOf } from '../../packages/gateway/src/api/methods.ts'
import { generateConsoleTypes } from './console-types.ts'
import { openApiOf } from './openapi.ts'

const ROOT = join(import.meta.dirname, '../..')

const output = (program: string, args: readonly string[]): Buffer =>
  execFileSync(join(ROOT, program), args, { cwd: ROOT, maxBuffer: 64 * 1024 * 1024 })
const descriptors = (...flags: readonly string[]): Buffer =>
  output('node_modules/.bin/buf', ['build', 'proto', '--as-file-descriptor-set', '-o', '-', ...flags])

const document = `${JSON.stringify(openApiOf(apiMethods(registryOf(descriptors()))), undefined, 2)}\n`
const files = {
  // Servers read this one, and need no comments.
  'proto/api.binpb': descriptors('--exclude-source-info'),
  'proto/openapi.json': Buffer.from(document),
}

for (const [name, bytes] of Object.entries(files)) {
  const path = join(ROOT, name)
  if (existsSync(path) && readFileSync(path).equals(bytes)) continue
  if (process.argv.includes('--check')) {
    process.stderr.write(`${name} is stale: run node tools/api/run.ts\n`)
    process.exitCode = 1
  } else {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, bytes)
  }
}
generateConsoleTypes()
