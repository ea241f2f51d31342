/** The passwords and users of the pools, which a joiner gets from the first machine. */
import { existsSync, globSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { z } from 'zod'
import { readConfig } from '../../topology-file.ts'
import { PRIVATE_FILE, replaceFile } from '../../write-file.ts'

/** `POOL/FILE` */
const PATH = /^\w[\w.-]*\/\w[\w.-]*$/

export const secretsSchema = z.array(z.object({ path: z.string().regex(PATH), text: z.string() }))
type Secrets = z.output<typeof secretsSchema>

/** Private keys stay where they are. */
export async function readSecrets(folder: string): Promise<Secrets> {
  const paths = globSync('*/*', { cwd: folder }).filter(
    (path) => PATH.test(path) && !path.endsWith('.draft') && statSync(join(folder, path)).isFile(),
  )
  const files = await Promise.all(paths.map(async (path) => ({ path, text: await readConfig(join(folder, path)) })))
  return files.filter(({ text }) => !text.includes('PRIVATE KEY-----'))
}

/** Replaces no file. */
export async function storeSecrets(folder: string, secrets: Secrets): Promise<void> {
  for (const { path, text } of secrets) {
    const file = join(folder, path)
    if (!existsSync(file)) await replaceFile(file, text, PRIVATE_FILE)
  }
}
