// The two arguments that most functions in `routing/` take. Each client session has a router (`session-router.ts`), which
// decides in which region's database each statement runs. `RouterView` is the part of it that those functions may use, and
// `Subject` is the statement in question.

import type { AnalyzedText } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import type { CopyView } from './facts/copy-watch.ts'
import type { SettingValues } from './facts/setting-values.ts'
import type { ReadSettings } from './facts/settings.ts'
import type { TransactionRecord } from './facts/transaction-record.ts'
import type { OwnerRead } from './owner-read.ts'
import type { RemoteWrite } from './remote-write.ts'
import type { RoutedSession } from './routed-session.ts'

/** A client session, and the records that its router keeps of it. Only a record's own methods change that record. */
export interface RouterView {
  readonly session: RoutedSession
  /** The isolation level, and Meridian's own settings. */
  readonly settings: Readonly<ReadSettings>
  /** The application's settings that name a tenant, as under row-level security. */
  readonly values: SettingValues
  /** What the router has learned about the running transaction, such as whether it has written or locked rows. */
  readonly transaction: Readonly<TransactionRecord>
  /** Tracks the session's writes in other databases than its region's, so that its later reads there do not miss them. */
  readonly write: Readonly<RemoteWrite>
  /** Tracks its reads at a tenant's owner, so that they do not return older rows than the region's replica has shown. */
  readonly ownerRead: OwnerRead
}

/** The statement that is being routed. */
export interface Subject {
  readonly statement: Statement
  /** The tables and tenants that the statement reads and writes, as its parsed text shows them. */
  readonly analyzed: AnalyzedText
  /** How complete and recent the database's replica of other owners' tenants is. Undefined before the first poll. */
  readonly view: CopyView | undefined
  /** The route depends on the statement's rows. That is not so in a database that owns all tenants. */
  readonly checksRows: boolean
  /** If the statement takes rows by SKIP LOCKED: its text with a condition that limits it to the rows of its database. */
  readonly ownedSql: string | undefined
}
