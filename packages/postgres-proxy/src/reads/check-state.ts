// The state that `ReadCheck` keeps while it decides in which database a transaction's statements may run. A look-up is a
// query for the tenant of a row that a statement names by its key. The home is the database that owns the global tables.

import type { AnalyzedText, Named, PerDatabase } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import type { CheckedSession } from './checked-session.ts'
import type { CopyView, CopyWatch } from './copy-watch.ts'
import type { CompleteCopy } from './forwarding.ts'
import type { OpenPortals } from './open-portals.ts'
import type { OwnerSearch } from './owner-search.ts'
import type { Found } from './owners.ts'
import { RemoteWrite } from './remote-write.ts'
import { ResultGate } from './result-gate.ts'
import type { Confirmation } from './result-gate.ts'
import { SettingValues } from './setting-values.ts'
import { ReadSettings } from './settings.ts'
import { StatementCounter } from './statement-counter.ts'

/** What the checks know of a session. */
export class CheckState {
  readonly session: CheckedSession
  readonly settings = new ReadSettings()
  readonly values = new SettingValues()
  readonly write = new RemoteWrite()
  transaction = new CheckedTransaction()
  pending: Pending | undefined

  constructor(session: CheckedSession) {
    this.session = session
  }
}

/** What the checks know of a transaction. */
export class CheckedTransaction {
  /** The address of the transaction's database. */
  address: string | undefined
  hops = 0
  regional: string | undefined
  /** A statement has locked rows or changed a role, which no other database could repeat. */
  hasLocked = false
  /** No statement so far may have changed or locked anything. */
  onlyReads = true
  /** No statement so far can make the fence send the transaction to another database. */
  isAcceptedHere = true
  /** A statement may have changed rows in this database, also in WITH or in a function, which no command tag shows. */
  mayHaveWritten = false
  /** The state of the copy when the transaction's first statement may have taken a snapshot. */
  snapshot: { readonly view: CopyView; readonly atMs: number } | undefined
  /** The results of look-ups in a current copy, which need not be repeated at the owner. */
  found: Map<string, string | undefined> | undefined
  /** For each write that is not answered: its only look-up, if that alone names its tenant. */
  writing: (string | undefined)[] = []
  /** When the transaction began to use its database. */
  sinceMs = -Infinity
  /** When the client's last statement arrived. A replay keeps this time. */
  arrivedAtMs: number | undefined
  /** A statement of the client has used the snapshot, or the proxy has renewed the snapshot. */
  isSnapshotFinal = false
  /** The proxy has replayed the transaction at the home for a global write, before the fence could ask for that. */
  wasSentHome = false
  /** The transaction has left a database that lacks some tenants. */
  isForwarded = false
  search: OwnerSearch | undefined
  portals: OpenPortals | undefined
  readonly results = new ResultGate()
  readonly counter = new StatementCounter()
}

/** The tenants whose rows a statement can reach, as probes have found them. Undefined if they could be any. */
export interface Probed {
  readonly tenants: readonly string[] | undefined
  readonly confirmation?: Confirmation
  /** The list may be incomplete, and only chooses another database. */
  readonly isOnlyRoute?: boolean
}

/** The statement that is being judged. */
export interface Pending {
  readonly sinceMs: number
  found?: Found | undefined
  /** Which rows the look-ups can see: `all`, `some` under row-level security, or `none` for lack of a privilege. */
  visible?: 'all' | 'some' | 'none' | undefined
  /** The copy had every earlier commit when `found` was looked up. */
  isFoundLatest?: boolean
  /** The home has what the present database has committed. */
  isHomeCurrent?: boolean
  /** The statement uses no other tenant than the one that its session has named. */
  isOwn?: boolean
  analyzed?: AnalyzedText | undefined
  named?: Named | undefined
  /** The analysis under the session's settings, if the statement may be read later, and may run here only because of them. */
  narrowed?: AnalyzedText | undefined
  /** The name of the portal, if the statement is a Bind. */
  portal?: string | undefined
  /** The statement's analysis, if it uses what each database has for itself, such as advisory locks. */
  perDatabase?: AnalyzedText | undefined
  /** Those of the statement's `possibleUses` that its database has not ruled out. */
  confirmedUses?: readonly PerDatabase[]
  /** The database's answer to the statement's `shadowedSql`. */
  isShadowed?: boolean
  /** The database to which the statement can be forwarded. */
  completeCopy?: CompleteCopy | undefined
  /** The results of probes in this database alone, and at all owners. */
  probed?: { readonly local?: Probed; readonly remote?: Probed } | undefined
  /** What must hold before the client gets the statement's result. */
  confirmation?: Confirmation | undefined
  /** A replay of the transaction need not repeat the statement. */
  mayLeaveOut?: boolean
  /** The Query to send in place of the client's COPY FROM. */
  guardedQuery?: Buffer | undefined
  /** What keeps the session in its database. */
  obstacles?: readonly string[]
  /** The checks are off, and would have stepped in. */
  isUnchecked?: boolean
}

export interface Facts {
  readonly statement: Statement
  readonly copy: CopyWatch
  readonly view: CopyView
  readonly pending: Pending
}
