import { systemClock } from '@meridian/loop'
import type { PerDatabase, StatementAnalysis } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import { isCatalogFresh } from './catalog.ts'
import type { CheckedSession } from './checked-session.ts'

/**
 * Counts the statements of one transaction that depend on where tenants live, so that the dry run of a move can name them.
 * `regional` lists what the session is content to share only within its region, such as advisory locks.
 */
export class StatementCounter {
  /** Counts a statement that has been analyzed for its route. */
  count(session: CheckedSession, analysis: StatementAnalysis, regional: readonly PerDatabase[]): void {
    session.destinations.catalog.seen.note(analysis, session.tenancy.current !== undefined, regional)
  }

  /** Analyzes and counts a statement whose route needed no analysis. Only a limited number per second is analyzed. */
  sample(session: CheckedSession, statement: Statement, regional: readonly PerDatabase[]): void {
    const { destinations, server, tenancy, longTexts } = session
    const { catalog } = destinations
    const hasTenant = tenancy.current !== undefined
    if (!catalog.takesSample(systemClock.nowMs())) return
    if (hasTenant) {
      const analysis = catalog.analyze(statement, server)?.verdict
      if (analysis !== undefined) return this.count(session, analysis, regional)
    } else {
      isCatalogFresh(session)
      catalog.count(statement, server)
    }
    if (!catalog.needsWorker(statement)) return
    void catalog
      .sampleInWorker(statement.sql ?? '', longTexts.context())
      .then((analyzed) => analyzed && catalog.seen.note(analyzed.verdict, hasTenant, regional))
  }
}
