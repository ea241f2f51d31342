import { cpus, totalmem } from 'node:os'
import type { JudgedClaim } from '@meridian/history/checkers'

export interface ActReport {
  readonly name: string
  readonly shows: string
  readonly tookMs: number
  /** Why the act ended early, `CODE: text`; absent when it finished. */
  readonly failure?: string
  readonly figures: Readonly<Record<string, unknown>>
}

/** The complete output of `--json`: one document. */
export interface DemoReport {
  readonly report: 'meridian-demo'
  /** 0 when every verdict is valid and every act finished. */
  readonly exit: number
  readonly tookMs: number
  /** Seed of the samples; the same seed selects the same places from the same input. */
  readonly seed: number
  readonly history: string
  readonly machine: { readonly cpus: number; readonly cpu: string; readonly memoryBytes: number; readonly node: string }
  readonly acts: readonly ActReport[]
  readonly verdicts: readonly JudgedClaim[]
}

export function machine(): DemoReport['machine'] {
  const processors = cpus()
  return {
    cpus: processors.length,
    cpu: processors[0]?.model ?? 'unknown',
    memoryBytes: totalmem(),
    node: process.version,
  }
}

/** More than three decimals are noise. */
export function formatReport(report: DemoReport): string {
  const plain = (_: string, value: unknown): unknown => {
    if (typeof value === 'bigint') return Number(value)
    return typeof value === 'number' && !Number.isInteger(value) ? Number(value.toFixed(3)) : value
  }
  return `${JSON.stringify(report, plain, 2)}\n`
}
