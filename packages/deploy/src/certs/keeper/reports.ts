/** What the keepers of the other machines tell the first one each time they call. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { formatDuration } from '@meridian/topology'
import { z } from 'zod'
import { visibleText } from '../../visible-text.ts'
import { invalid } from '../credential-files.ts'
import { readJson, readRoots, readRoster, sha256, writeJson } from './roster.ts'
import type { Roots } from './roster.ts'

const SPREAD_FILE = 'roots-in-use.json'
export const PROBLEM_CHARS_MAX = 500

export const reportSchema = z.object({
  /** `rootsDigest` of the roots that all of its folders have. Empty unless all its certificates are of the current one. */
  roots: z.string().max(64),
  /** Empty if its last round went well. */
  problem: z.string().max(PROBLEM_CHARS_MAX),
})
export type Report = z.output<typeof reportSchema>

const spreadSchema = z.array(z.object({ name: z.string(), roots: z.string() }))

export const rootsDigest = ({ previous, current, next }: Roots): string =>
  sha256(JSON.stringify([previous, current, next]))

export class Reports {
  readonly #last = new Map<string, Report & { readonly atMs: number; readonly isSilent?: true }>()

  add(name: string, report: Report): void {
    this.#last.set(name, { ...report, atMs: performance.now() })
  }

  clear(): void {
    this.#last.clear()
  }

  hasCalled(name: string, withinMs: number): boolean {
    const last = this.#last.get(name)
    return last?.isSilent !== true && performance.now() - (last?.atMs ?? -Infinity) <= withinMs
  }

  /** A line for each of these machines whose keeper fails or is silent. Silence counts from the first question. */
  problems(names: readonly string[], patienceMs: number): string[] {
    return names.flatMap((name) => {
      if (!this.#last.has(name))
        this.#last.set(name, { roots: '', problem: '', atMs: performance.now(), isSilent: true })
      const { atMs = 0, problem = '' } = this.#last.get(name) ?? {}
      if (performance.now() - atMs <= patienceMs) return problem === '' ? [] : `${name}: ${visibleText(problem)}`
      return `the keeper of ${name} has not called for over ${formatDuration(patienceMs)}: start it, or open its way to this machine`
    })
  }

  /** For `checkRootsSpread`, which runs in another process. */
  store(dir: string): Promise<void> {
    const spread = [...this.#last].map(([name, { roots }]) => ({ name, roots }))
    return writeJson(join(dir, SPREAD_FILE), spread)
  }
}

/** Deletes what this machine has heard in an earlier time as the first. */
export const forgetReports = (dir: string): Promise<void> => rm(join(dir, SPREAD_FILE), { force: true })

/** The machines that have not told this one that they use its present roots. */
export async function machinesBehind(dir: string): Promise<string[]> {
  const roster = await readRoster(dir)
  if (roster === undefined) return []
  const [digest, spread = []] = [
    rootsDigest(await readRoots(dir)),
    await readJson(join(dir, SPREAD_FILE), spreadSchema),
  ]
  return roster.machines
    .map(({ name }) => name)
    .filter((name) => !spread.some((each) => each.name === name && each.roots === digest))
}

/** The next step of a rotation would cut off a machine that has missed the last. @throws MeridianError CONFIG_INVALID */
export async function checkRootsSpread(dir: string): Promise<void> {
  const behind = await machinesBehind(dir)
  if (behind.length === 0) return
  throw invalid(
    `the last step has not reached ${behind.join(', ')}: wait a minute and repeat. Enroll a machine that needs it, and ` +
      'remove one that is gone with: meridian certs revoke MACHINE',
  )
}
