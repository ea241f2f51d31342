import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'

const TOOLS = ['schemathesis==4.32.5', 'openapi-python-client==0.29.1']
const CACHE = new URL('../../.cache', import.meta.url).pathname

/** Installs the outside clients of the HTTP API from PyPI, once. @returns the folder of their programs */
export async function obtainPythonTools(): Promise<string> {
  const venv = join(CACHE, `venv-${TOOLS.join('-').replaceAll('==', '-')}`)
  const [bin, complete] = [join(venv, 'bin'), join(venv, 'complete')]
  if (existsSync(complete)) return bin
  await promisify(execFile)('python3', ['-m', 'venv', '--clear', venv])
  await promisify(execFile)(join(bin, 'pip'), ['install', ...TOOLS])
  await writeFile(complete, '')
  return bin
}
