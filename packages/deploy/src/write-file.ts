import { mkdir, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { codeOf } from '@meridian/topology'
import { fileRefusal } from './file-refusal.ts'

/** Read and written by its user only. */
export const PRIVATE_FILE = 0o600
const PRIVATE_FOLDER = 0o700

/**
 * Creates a folder, and those above it, unless it exists. New ones are private to their user.
 *
 * @throws MeridianError CONFIG_INVALID with the path
 */
export async function makeFolder(path: string): Promise<void> {
  try {
    await makeFolders(resolve(path), PRIVATE_FOLDER)
  } catch (error) {
    throw fileRefusal(path, 'written', error)
  }
}

/**
 * Writes a file completely or not at all. A reader sees the old content or the new one, also after a crash.
 *
 * @param mode of a new file, and PRIVATE_FILE also of new folders
 * @throws MeridianError CONFIG_INVALID with the path
 */
export async function replaceFile(path: string, text: string | Iterable<string>, mode = 0o666): Promise<void> {
  try {
    const found = await stat(path).catch(() => undefined)
    if (found !== undefined && !found.isFile()) {
      // A pipe or a device, such as /dev/stdout, is written and not replaced. A folder is refused.
      await writeFile(path, text)
      return
    }
    await makeFolders(dirname(resolve(path)), mode === PRIVATE_FILE ? PRIVATE_FOLDER : 0o777)
    // If the path is a link, replace its target and not the link.
    const target = found === undefined ? path : await realpath(path)
    const draft = `${target}.draft`
    try {
      await writeFile(draft, text, { mode, flush: true })
      await rename(draft, target)
    } catch (error) {
      await rm(draft, { force: true })
      throw error
    }
  } catch (error) {
    throw fileRefusal(path, 'written', error)
  }
}

/** `mkdir` with `recursive` never ends where a file system refuses new entries with ENOENT, as /proc does. */
async function makeFolders(path: string, mode: number): Promise<void> {
  try {
    await makeOne(path, mode)
  } catch (error) {
    if (codeOf(error) !== 'ENOENT' || dirname(path) === path) throw error
    await makeFolders(dirname(path), mode)
    await makeOne(path, mode)
  }
}

async function makeOne(path: string, mode: number): Promise<void> {
  try {
    await mkdir(path, { mode })
  } catch (error) {
    if (codeOf(error) !== 'EEXIST' || !(await stat(path)).isDirectory()) throw error
  }
}
