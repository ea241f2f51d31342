import { readdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { makeFolder, PRIVATE_FILE } from '@meridian/deploy'
import { readFileUpTo } from '@meridian/loop'
import { codeOf } from '@meridian/topology'
import type { CommandContext } from '../../program/program.ts'

/** Where the files of `audit export` are. */
export interface ExportPlace {
  readonly name: string
  put(file: string, content: Uint8Array): Promise<void>
  get(file: string, bytesMax: number): Promise<Buffer | undefined>
  list(): Promise<readonly string[]>
}

/** @param text `s3://BUCKET/PREFIX`. @throws MeridianError if that is wrong, or no account is set */
export type OpenBucket = (text: string, context: CommandContext) => Promise<ExportPlace>

/** The folder is created with its first file. */
export const exportFolder = (name: string): ExportPlace => ({
  name,
  put: async (file, content) => {
    await makeFolder(name)
    // A full disk must not leave a part of a log under the name of the whole.
    const draft = join(name, `${file}.draft`)
    try {
      await writeFile(draft, content, { mode: PRIVATE_FILE, flush: true })
      await rename(draft, join(name, file))
    } catch (error) {
      await rm(draft, { force: true }).catch(() => {})
      throw error
    }
  },
  get: (file, bytesMax) => readFileUpTo(join(name, file), bytesMax),
  list: () =>
    readdir(name).catch((error: unknown) => {
      if (codeOf(error) === 'ENOENT') return []
      throw error
    }),
})
