/** An error or warning about a migration file, which `meridian schema plan` and `apply` print. `refused` stops the migration. */
export interface Problem {
  readonly severity: 'refused' | 'warning'
  readonly code: string
  /** The file's path, relative to the migration folder. */
  readonly file: string
  /** The line number, from 1. Null if the problem is about the whole file. */
  readonly line: number | null
  /** What is wrong, and what to do. */
  readonly message: string
}

/** Thrown to reject a file or a statement. {@link noting} adds the file's name, and turns it into a {@link Problem}. */
export class Refusal extends Error {
  readonly code: string
  readonly line: number | null

  constructor(code: string, message: string, line: number | null = null) {
    super(message)
    this.code = code
    this.line = line
  }
}

/** Runs `work`. If it throws a {@link Refusal}, appends that to `problems` and returns undefined. */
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
