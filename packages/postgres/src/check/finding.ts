/** Something that `check` has found in one database. */
export interface Finding {
  /** `refused` stops `install`. */
  readonly severity: 'refused' | 'warning'
  /** For programs, such as `replica-identity`. */
  readonly code: string
  /** The table, constraint, sequence, setting or role. */
  readonly subject: string
  readonly message: string
  /** Statements that fix it. Each runs in a transaction of its own. */
  readonly fix: readonly string[]
}

const finding =
  (severity: Finding['severity']) =>
  (code: string, subject: string, message: string, ...fix: string[]): Finding => ({
    severity,
    code,
    subject,
    message,
    fix,
  })

export const refused = finding('refused')
export const warning = finding('warning')

export const asWarning = (found: Finding): Finding => ({ ...found, severity: 'warning' })
