// Findings are the results of `meridian postgres check`, which examines a database before Meridian is installed in it. The
// CLI prints them, and `adopt` runs their fixes. The agent is the process that manages a database, under its own role.

/** Receives a line for the user whenever a step begins that may take long. */
export type OnProgress = (text: string) => void

/**
 * What a fix needs besides the agent's login.
 *
 * - `superuser`: a superuser, or the administrator of a managed service
 * - `restart`: a restart of PostgreSQL after the statements
 * - `standbys`: the same change on the server's physical standbys, and their restart, before the statements
 * - `review`: a person's decision, because the fix deletes rows, locks a table for long, or affects the application
 */
type FixNeed = 'superuser' | 'restart' | 'standbys' | 'review'

/** Something that `check` has found in one database. */
export interface Finding {
  /** `refused` stops `install`. */
  readonly severity: 'refused' | 'warning'
  /** The kind of finding, for programs, such as `replica-identity`. */
  readonly code: string
  /** The table, constraint, sequence, setting or role. */
  readonly subject: string
  readonly message: string
  /** The SQL statements that fix the problem. Each runs in a transaction of its own. */
  readonly fix: readonly string[]
  /** Empty if a program may run the fix with the agent's login, while the application runs. */
  readonly fixNeeds: readonly FixNeed[]
  /** For a setting that takes effect at a restart: what to set, such as `max_connections = 124`. It is given also without a fix. */
  readonly restartWith?: string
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

/** Adds requirements to a finding's fix. A finding without a fix stays as it is. */
export const needing = (found: Finding, ...needs: FixNeed[]): Finding =>
  found.fix.length === 0 ? found : { ...found, fixNeeds: [...found.fixNeeds, ...needs] }

export const asWarning = (found: Finding): Finding => ({ ...found, severity: 'warning' })

/** What findings of one kind share, so that a long report says it once. */
interface General {
  readonly message: string
  /** What the finding's own message names besides, such as a constraint. */
  readonly detail?: string
}

/** The key of a finding's general form. It is a symbol, so that JSON output leaves it out. */
const GENERAL = Symbol('general')

/** Attaches a general form to a finding whose message names a detail, so that a report can group it with similar findings. */
export const inGeneral = (found: Finding, message: string, detail: string): Finding =>
  Object.assign({ [GENERAL]: { message, detail } }, found)

export const generalOf = (found: Finding): General =>
  GENERAL in found ? (found[GENERAL] as General) : { message: found.message }
