/** vitest runs this module before each test file. It seeds the property tests, and measures the file for `file-reporter.ts`. */
import { readFileSync } from 'node:fs'
import fc from 'fast-check'
import { afterAll, TestRunner } from 'vitest'

declare module 'vitest' {
  interface TaskMeta {
    /** What a test file has cost, including its imports, its hooks and the servers that it has started and stopped. */
    cost?: { readonly wallMs: number; readonly cpuMs: number }
  }
}

const MS_PER_CLOCK_TICK = 10

/** The CPU time of this process and of its descendants that have ended: `utime`, `stime`, `cutime` and `cstime` in proc(5). */
function cpuMs(): number {
  const stat = readFileSync('/proc/self/stat', 'utf8')
  const afterName = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return afterName.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * MS_PER_CLOCK_TICK, 0)
}

/** Fake timers do not replace `process.uptime`. */
const wallMs = (): number => process.uptime() * 1000

const seed = process.env['MERIDIAN_SEED']
if (seed) fc.configureGlobal({ seed: Number(seed) })

const start = { wallMs: wallMs(), cpuMs: cpuMs() }
const { file } = TestRunner.getCurrentSuite()
// Hooks run in the reverse order of their registration, so the file's servers have ended before this one runs.
afterAll(() => {
  file.meta.cost = { wallMs: wallMs() - start.wallMs, cpuMs: cpuMs() - start.cpuMs }
})
