/** Something to say about a place in a migration folder. */
export interface Problem {
  readonly severity: 'refused' | 'warning'
  readonly code: string
  /** Relative to the folder. */
  readonly file: string
  /** From 1. Null if it is about the whole file. */
  readonly line: number | null
  /** What is wrong, and what to do. */
  readonly message: string
}

/** Ends the reading of a file or the planning of a statement. Whoever catches it knows the file. */
export class Refusal extends Error {
  readonly code: string
  readonly line: number | null

  constructor(code: string, message: string, line: number | null = null) {
    super(message)
    this.code = code
    this.line = line
  }
}

/** Runs `work`. If that refuses, the refusal is added to `problems`, and the result is undefined. */
export function noting<T>(problems: Problem[], file: string, line: number | null, work: () => T): T | undefined {
  try {
    return work()
  } catch (error) {
    if (!(error instanceof Refusal)) throw error
    problems.push({ severity: 'refused', code: error.code, file, line: error.line ?? line, message: error.message })
    return undefined
  }
}

export const isRefused = (problems: readonly Problem[]): boolean =>
  problems.some(({ severity }) => severity === 'refused')

/** The line of the character that follows `before`. */
export const lineAfter = (before: string): number => before.split('\n').length
