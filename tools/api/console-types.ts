// Generates the console's types of the HTTP API from proto/openapi.json. Git does not keep them.
import { execFileSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '../..')
const GENERATOR = join(ROOT, 'packages/console/node_modules/openapi-typescript/bin/cli.js')
const DOCUMENT = join(ROOT, 'proto/openapi.json')
const TYPES = join(ROOT, 'packages/console/src/api/schema.d.ts')

const changedMs = (path: string): number => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0

export function generateConsoleTypes(): void {
  if (changedMs(TYPES) <= changedMs(DOCUMENT)) execFileSync(process.execPath, [GENERATOR, DOCUMENT, '-o', TYPES])
}
