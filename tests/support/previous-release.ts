import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { HOME } from '@meridian/cli'
import { previousCommit } from '../../bench/src/price/previous-release.ts'

export { previousCommit, previousRelease } from '../../bench/src/price/previous-release.ts'

const run = promisify(execFile)
const git = async (...args: readonly string[]) => (await run('git', ['-C', HOME, ...args])).stdout.trim()

/**
 * Why the previous release cannot be used, as text to append to the title of a test: ` (skipped: ...)`. Empty if it can
 * be used. Only a shallow clone may lack its commit.
 */
export async function whyNoPreviousRelease(): Promise<string> {
  const commit = previousCommit()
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
