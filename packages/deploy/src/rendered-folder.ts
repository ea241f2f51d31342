import { readdir, rm } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { readFileUpTo } from '@meridian/loop'
import { codeOf } from '@meridian/topology'
import { fileRefusal } from './file-refusal.ts'
import { RENDERED_MARK } from './render.ts'
import { replaceFile } from './write-file.ts'

/** Differences between a folder and a rendering; sorted paths relative to the folder. All empty: they are equal. */
export interface RenderedDifference {
  readonly missing: string[]
  readonly differing: string[]
  /** Extra files in region folders. */
  readonly extra: string[]
}

/** Extra folders beside those of the rendered regions. */
const OTHER_FOLDERS = new Set(['chart', 'monitoring', 'wan'])

export async function checkRendered(
  folder: string,
  rendered: ReadonlyMap<string, string>,
): Promise<RenderedDifference> {
  const missing: string[] = []
  const differing: string[] = []
  for (const [path, content] of [...rendered].sort(byPath)) {
    const found = await readIfThere(join(folder, path))
    if (found === undefined) missing.push(path)
    else if (found !== content) differing.push(path)
  }
  const extra = (await regionFiles(folder)).filter((path) => !rendered.has(path))
  return { missing, differing, extra }
}

/**
 * Makes the folder equal to the rendering and returns the changes. Extra files are removed only if an earlier rendering
 * wrote them; others stay, and later checks report them.
 *
 * @throws MeridianError CONFIG_INVALID when a file or folder cannot be written
 */
export async function writeRendered(
  folder: string,
  rendered: ReadonlyMap<string, string>,
): Promise<{ written: string[]; removed: string[] }> {
  const { missing, differing, extra } = await checkRendered(folder, rendered)
  const written = [...missing, ...differing].sort()
  for (const path of written) {
    await replaceFile(join(folder, path), rendered.get(path) ?? '')
  }
  const removed: string[] = []
  for (const path of extra) {
    // What cannot be read is not known to be rendered, so it stays.
    const content = await readIfThere(join(folder, path)).catch(() => undefined)
    if (content?.includes(RENDERED_MARK) !== true) continue
    await rm(join(folder, path))
    removed.push(path)
  }
  return { written, removed }
}

async function regionFiles(folder: string): Promise<string[]> {
  const files: string[] = []
  for (const entry of await entriesOf(folder, false)) {
    if (!entry.isDirectory() || OTHER_FOLDERS.has(entry.name) || entry.name.startsWith('.')) continue
    // A region with hosts has a folder for each.
    for (const file of await entriesOf(join(folder, entry.name), true)) {
      if (!file.isDirectory()) files.push(relative(folder, join(file.parentPath, file.name)))
    }
  }
  return files.sort()
}

async function entriesOf(folder: string, recursive: boolean) {
  try {
    return await readdir(folder, { withFileTypes: true, recursive })
  } catch (error) {
    if (isMissing(error)) return []
    throw fileRefusal(folder, 'read', error)
  }
}

/** The text of a file; undefined if there is none. */
export async function readIfThere(path: string): Promise<string | undefined> {
  try {
    return String(await readFileUpTo(path))
  } catch (error) {
    if (isMissing(error)) return undefined
    throw fileRefusal(path, 'read', error)
  }
}

const isMissing = (error: unknown): boolean => codeOf(error) === 'ENOENT'
const byPath = ([a]: [string, string], [b]: [string, string]): number => (a < b ? -1 : 1)
