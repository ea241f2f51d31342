/** Is told what begins now and may take long, for people. */
export type OnProgress = (text: string) => void

/**
 * What a fix needs besides the agent's login.
 *
 * - `superuser`: or the administrator of a managed service
 * - `restart`: of PostgreSQL, after the statements
 * - `review`: a person's decision. It deletes rows, blocks a table for long, or changes what the application does
 */
type FixNeed = 'superuser' | 'restart' | 'review'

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
  /** Empty if a program may run the fix with the agent's login, while the application runs. */
  readonly fixNeeds: readonly FixNeed[]
}

const finding =
  (severity: Finding['severity']) =>
  (code: string, subject: string, message: string, ...fix: string[]): Finding => ({
    severity,
    code,
    subject,
    message,
    fix,
    fixNeeds: [],
  })

export const refused = finding('refused')
export const warning = finding('warning')

export const needing = (found: Finding, ...needs: FixNeed[]): Finding =>
  found.fix.length === 0 ? found : { ...found, fixNeeds: [...found.fixNeeds, ...needs] }

export const asWarning = (found: Finding): Finding => ({ ...found, severity: 'warning' })

/** What findings of one kind share, so that a long report says it once. */
interface General {
  readonly message: string
  /** What the finding's own message names besides, such as a constraint. */
  readonly detail?: string
}

/** A symbol, so JSON does not have it. */
const GENERAL = Symbol('general')

/** For a message that names something of its subject. */
export const inGeneral = (found: Finding, message: string, detail: string): Finding =>
  Object.assign({ [GENERAL]: { message, detail } }, found)

export const generalOf = (found: Finding): General =>
  GENERAL in found ? (found[GENERAL] as General) : { message: found.message }
