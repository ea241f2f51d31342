import { randomUUID } from 'node:crypto'
import { open, readdir, rename, rm, rmdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileRefusal, makeFolder, PRIVATE_FILE } from '@meridian/deploy'
import { readFileUpTo } from '@meridian/loop'
import { codeOf } from '@meridian/topology'
import { FILE_BYTES_MAX } from './storage.ts'
import type { BackupPlace } from './storage.ts'

/** Backups in a folder. Its errors are CONFIG_INVALID with the path. */
export class FolderPlace implements BackupPlace {
  readonly name: string

  /** @param path absolute */
  constructor(path: string) {
    this.name = path
  }

  async put(file: string, content: Uint8Array): Promise<void> {
    const path = join(this.name, file)
    const draft = `${path}.${randomUUID()}.draft`
    await makeFolder(dirname(path))
    try {
      await writeFile(draft, content, { mode: PRIVATE_FILE, flush: true })
      await rename(draft, path)
      // The new name survives a loss of power only when its folder is flushed.
      await using folder = await open(dirname(path))
      await folder.sync()
    } catch (error) {
      await rm(draft, { force: true })
      throw fileRefusal(path, 'written', error)
    }
  }

  async get(file: string, bytesMax: number = FILE_BYTES_MAX): Promise<Buffer | undefined> {
    const path = join(this.name, file)
    return readFileUpTo(path, bytesMax).catch((error: unknown) => {
      if (codeOf(error) === 'ENOENT') return undefined
      throw fileRefusal(path, 'read', error)
    })
  }

  async list(): Promise<readonly string[]> {
    const entries = await readdir(this.name, { withFileTypes: true }).catch((error: unknown) => {
      throw fileRefusal(this.name, 'read', error)
    })
    const files = entries.map(async (entry) => {
      if (!entry.isDirectory() && !entry.isSymbolicLink()) return [entry.name]
      try {
        return (await readdir(join(this.name, entry.name))).map((name) => `${entry.name}/${name}`)
      } catch (error) {
        // Somebody else may just have removed it.
        if (codeOf(error) === 'ENOENT') return []
        return [codeOf(error) === 'ENOTDIR' ? entry.name : `${entry.name}/`]
      }
    })
    return (await Promise.all(files)).flat()
  }

  async delete(file: string): Promise<void> {
    const path = join(this.name, file)
    await rm(path, { force: true }).catch((error: unknown) => {
      throw fileRefusal(path, 'written', error)
    })
    // It stays as long as it has other files.
    await rmdir(dirname(path)).catch(() => {})
  }
}
