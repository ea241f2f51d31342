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
  readonly transaction: Readonly<TransactionRecord>
  /** What the session has written, or read, in another database than the one in which its region reads. */
  readonly write: Readonly<RemoteWrite>
  readonly ownerRead: OwnerRead
}

/** The statement that is being routed. */
export interface Subject {
  readonly statement: Statement
  readonly analyzed: AnalyzedText
  /** How complete and recent the database's replica of other owners' tenants is. Undefined before the first poll. */
  readonly view: CopyView | undefined
  /** The route depends on the statement's rows. That is not so in a database that owns all tenants. */
  readonly checksRows: boolean
}
