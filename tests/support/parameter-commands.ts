import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import type { PostgresRegions } from './postgres-regions.ts'

interface Target {
  readonly target: string
  readonly state: string
  readonly version: number | null
  readonly error: string | null
  readonly values: readonly { key: string; value: string; state: string }[]
}

export interface ParameterCommands extends AsyncDisposable {
  /** Runs `plan` or `apply` on a file with these lines after the first. @returns what it printed */
  run(verb: 'plan' | 'apply', lines: string, exit?: number, flags?: string): Promise<string>
  /** One line for each target: its name, version and state, its values in force, and its last failure. */
  status(): Promise<string[]>
}

export async function parameterCommands(
  cluster: Pick<PostgresRegions, 'command'>,
  audience: 'pool' | 'application',
  name: string,
): Promise<ParameterCommands> {
  const folder = await tempDir('parameters-')
  const file = join(folder.path, `${name}.yaml`)
  return {
    async run(verb, lines, exit = 0, flags = '') {
      await writeFile(file, `${audience}: ${name}\n${lines}\n`)
      return cluster.command(`parameters ${verb} ${file}${verb === 'apply' ? ' --soak 0' : ''} ${flags}`.trim(), [exit])
    },
    async status() {
      const printed = await cluster.command(`parameters status ${name} --json`, [0, 6])
      return (JSON.parse(printed) as { targets: Target[] }).targets.map(({ target, version, state, values, error }) => {
        const inForce = values.map(
          (each) => `${each.key}=${each.value}${each.state === 'applied' ? '' : `(${each.state})`}`,
        )
        return [
          target,
          `v${version ?? '?'}`,
          state,
          ...inForce,
          ...(state === 'done' || error === null ? [] : [error]),
        ].join(' ')
      })
    },
    [Symbol.asyncDispose]: () => folder[Symbol.asyncDispose](),
  }
}
