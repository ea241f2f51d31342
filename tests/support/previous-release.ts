import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { HOME } from '@meridian/cli'
import { previousCommit } from '../../bench/src/price/previous-release.ts'

export { previousRelease } from '../../bench/src/price/previous-release.ts'

const run = promisify(execFile)
const git = async (...args: readonly string[]) => (await run('git', ['-C', HOME, ...args])).stdout.trim()
/** Its agents have a stream for each shard. */
export const RELEASE_0_4 = '151a536d5cc9949874bcb2b8b1262a259a3e69c0'
/** Its machines are deployed from copied files, and its proxies check no reads. */
export const RELEASE_0_5 = '97de9fa60ab53a4ecc3432183d72dc882aebbe2f'
/** It ignores materialized views, replication origins, and sequences that are no column's default. */
export const RELEASE_0_6 = '825ed857271dfb066275909fe4f43546779d3475'
/** It writes claims to its own copy away from the home, and lists nothing after a promotion. */
export const RELEASE_0_7 = '91cd2c26e9407d4a03bec2cbc4e86983902441ef'

/**
 * Why the previous release cannot be used, as text to append to the title of a test: ` (skipped: ...)`. Empty if it can
 * be used. Only a shallow clone may lack its commit.
 */
export async function whyNoPreviousRelease(commit = previousCommit()): Promise<string> {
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
