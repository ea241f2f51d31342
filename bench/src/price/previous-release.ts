import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { HOME } from '@meridian/cli'

const run = promisify(execFile)

/** The commit of the previous release. */
export const previousCommit = (): string => readFileSync(join(HOME, 'tools/previous-release'), 'utf8').trim()

/**
 * The previous release, ready to run: its sources from git and its packages. Both stay in the cache of this user.
 *
 * @returns its folder
 */
export async function previousRelease(commit: string = previousCommit()): Promise<string> {
  const { stdout: cache } = await run(join(HOME, 'meridian'), ['cache', 'path'])
  const releases = join(cache.trim(), 'release')
  const home = join(releases, commit)
  if (!existsSync(home)) {
    await mkdir(releases, { recursive: true })
    const made = await mkdtemp(join(releases, 'new-'))
    try {
      const [archive, sources] = [join(made, 'sources.tar'), join(made, 'sources')]
      await run('git', ['-C', HOME, 'archive', '--output', archive, commit])
      await mkdir(sources)
      await run('tar', ['-xf', archive, '-C', sources])
      await rename(sources, home).catch((error: unknown) => {
        // Another process may have created it first.
        if (!existsSync(home)) throw error
      })
    } finally {
      await rm(made, { recursive: true })
    }
  }
  // Its own launcher installs missing packages, for one caller at a time.
  await run(join(home, 'meridian'), ['--version'])
  return home
}
