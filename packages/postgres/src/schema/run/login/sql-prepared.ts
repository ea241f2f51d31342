import type { Node } from 'libpg-query'
import { as } from '../../definitions/statement.ts'
import { classify } from './classify.ts'
import type { Classified, Parsed } from './classify.ts'

/**
 * Tracks the statements that one session of a migration tool has prepared with SQL `PREPARE`, as `pg_dump` does.
 * `meridian schema run` sends writes to every region's database, but reads only to one, the lead. Prepared statements exist
 * only in the lead, so they are allowed only if they read.
 */
export class SqlPrepared {
  readonly #queries = new Map<string, Node>()

  /** Whether a statement of this name is prepared. Without a name, whether any is. */
  has(name: string | undefined): boolean {
    return name === undefined ? this.#queries.size > 0 : this.#queries.has(name)
  }

  /**
   * Classifies a statement. `EXECUTE` counts as its prepared query together with its arguments. `PREPARE` and `EXECUTE` of
   * anything but a read keep their default classification, which is `refused`.
   *
   * @param harmless the functions that change nothing
   */
  classify(parsed: Parsed, harmless: ReadonlySet<string>): Classified {
    const own = classify(parsed, harmless)
    const [prepare, execute] = [as(parsed.node, 'PrepareStmt'), as(parsed.node, 'ExecuteStmt')]
    if (prepare === undefined && execute === undefined) return own
    const query = prepare?.query ?? this.#queries.get(execute?.name ?? '')
    // Let the lead report that the prepared statement does not exist.
    if (query === undefined) return { ...own, way: 'read' }
    const select = as(query, 'SelectStmt')
    if (select === undefined) return own
    const targetList = [...(select.targetList ?? []), ...(execute?.params ?? [])]
    const whole = classify({ sql: parsed.sql, node: { SelectStmt: { ...select, targetList } } }, harmless)
    if (whole.way !== 'read') return own
    return prepare === undefined ? whole : { ...own, way: 'read', isSeen: false }
  }

  /** Records the effect of `PREPARE`, `DEALLOCATE` or `DISCARD ALL`. Call it after each statement that has succeeded. */
  note({ node }: Parsed): void {
    const [prepare, deallocate] = [as(node, 'PrepareStmt'), as(node, 'DeallocateStmt')]
    if (prepare?.query !== undefined) this.#queries.set(prepare.name ?? '', prepare.query)
    else if (deallocate?.name !== undefined) this.#queries.delete(deallocate.name)
    else if (deallocate !== undefined || as(node, 'DiscardStmt')?.target === 'DISCARD_ALL') this.#queries.clear()
  }
}
