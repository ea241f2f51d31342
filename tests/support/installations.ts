import { globSync } from 'node:fs'
import { mkdir, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { HOME } from '@meridian/cli'
import { thisMachine } from '@meridian/testkit'
import { RELEASE } from '@meridian/topology'
import { succeeded } from './bare-machines.ts'
import type { BareMachine } from './bare-machines.ts'
import { previousRelease } from './previous-release.ts'

const run = (command: string, ...args: string[]): Promise<unknown> =>
  succeeded(thisMachine('root').spawn(command, args))

/** Builds the archive and unpacks it. `MERIDIAN_TEST_ARCHIVE` may name one that is built already. */
export async function unpack(folder: string): Promise<void> {
  let archive = process.env['MERIDIAN_TEST_ARCHIVE']
  if (archive === undefined) {
    const out = `${folder}-bundle`
    await run(join(HOME, 'meridian'), 'bundle', '--archive-only', '--out', out)
    archive = join(out, (await readdir(out)).find((name) => name.endsWith('.tar.gz')) ?? 'no archive')
  }
  await mkdir(folder)
  await run('tar', '-xf', archive, '-C', folder, '--strip-components=1')
}

/** What the archive of an earlier release has, made by that release's own tools. */
export async function unpackPrevious(folder: string, commit?: string): Promise<void> {
  const home = await previousRelease(commit)
  const script = 'await (await import(process.argv[1])).makeTree(...process.argv.slice(2))'
  await run(process.execPath, '--input-type=module', '-e', script, join(home, 'tools/bundle/tree.ts'), home, folder)
}

/** Copies an installation, and gives the copy the next patch version. @returns that version */
export async function nextPatch(from: string, folder: string): Promise<string> {
  const version = RELEASE.version.replace(/\d+$/, (patch) => String(Number(patch) + 1))
  await run('cp', '-a', from, folder)
  const release = new RegExp(`(?<=version: ?["'\`])${RELEASE.version}(?=.,\\s*format)`)
  for (const file of globSync(join(folder, 'program/dist/**/*.mjs')))
    await writeFile(file, (await readFile(file, 'utf8')).replace(release, version))
  return version
}

/** Makes it the `meridian` of a machine. What runs there goes on. */
export async function install({ home }: BareMachine, folder: string): Promise<void> {
  await rm(join(home, 'bin'), { force: true })
  await symlink(join(folder, 'bin'), join(home, 'bin'))
}
