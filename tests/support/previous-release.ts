import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { HOME } from '@meridian/cli'

const run = promisify(execFile)
const git = async (...args: readonly string[]) => (await run('git', ['-C', HOME, ...args])).stdout.trim()
const PREVIOUS = (await readFile(join(HOME, 'tools/previous-release'), 'utf8')).trim()
/** Its agents have a stream for each shard. */
export const RELEASE_0_4 = '151a536d5cc9949874bcb2b8b1262a259a3e69c0'
/** Its machines are deployed from copied files, and its proxies check no reads. */
export const RELEASE_0_5 = '97de9fa60ab53a4ecc3432183d72dc882aebbe2f'
/** It ignores materialized views, replication origins, and sequences that are no column's default. */
export const RELEASE_0_6 = '825ed857271dfb066275909fe4f43546779d3475'

/**
 * Why the previous release cannot be used, as text to append to the title of a test: ` (skipped: ...)`. Empty if it can
 * be used. Only a shallow clone may lack its commit.
 */
export async function whyNoPreviousRelease(commit = PREVIOUS): Promise<string> {
  const [isThere, isShallow] = await Promise.all([
    git('cat-file', '-e', `${commit}^{commit}`).then(
      () => true,
      () => false,
    ),
    git('rev-parse', '--is-shallow-repository'),
  ])
  if (isThere || isShallow !== 'true') return ''
  const why = `this clone is shallow and lacks ${commit}; run git fetch --unshallow`
  process.stderr.write(`the test with the previous release is skipped: ${why}\n`)
  return ` (skipped: ${why})`
}

/**
 * The previous release, ready to run: its sources from git and its packages. Both stay in the cache of this user.
 *
 * @returns its folder
 */
export async function previousRelease(commit = PREVIOUS): Promise<string> {
  const { stdout: cache } = await run(join(HOME, 'meridian'), ['cache', 'path'])
  const releases = join(cache.trim(), 'release')
  const home = join(releases, commit)
  if (!existsSync(home)) {
    await mkdir(releases, { recursive: true })
    const made = await mkdtemp(join(releases, 'new-'))
    try {
      const [archive, sources] = [join(made, 'sources.tar'), join(made, 'sources')]
      await git('archive', '--output', archive, commit)
      await mkdir(sources)
      await run('tar', ['-xf', archive, '-C', sources])
      await rename(sources, home).catch((error: unknown) => {
        // Another test may have created it first.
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
