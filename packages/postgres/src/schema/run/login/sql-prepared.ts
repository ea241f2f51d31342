import type { Node } from 'libpg-query'
import { as } from '../../apply/statement.ts'
import { classify } from './classify.ts'
import type { Classified, Parsed } from './classify.ts'

/** The queries that a tool has prepared in SQL, as `pg_dump` does. Only the lead has them, so they may only read. */
export class SqlPrepared {
  readonly #queries = new Map<string, Node>()

  /** @param name undefined for any */
  has(name: string | undefined): boolean {
    return name === undefined ? this.#queries.size > 0 : this.#queries.has(name)
  }

  /** `EXECUTE` counts as its query, with its arguments. */
  classify(parsed: Parsed, harmless: ReadonlySet<string>): Classified {
    const own = classify(parsed, harmless)
    const [prepare, execute] = [as(parsed.node, 'PrepareStmt'), as(parsed.node, 'ExecuteStmt')]
    if (prepare === undefined && execute === undefined) return own
    const query = prepare?.query ?? this.#queries.get(execute?.name ?? '')
    // The lead says that it does not exist.
    if (query === undefined) return { ...own, way: 'read' }
    const select = as(query, 'SelectStmt')
    if (select === undefined) return own
    const targetList = [...(select.targetList ?? []), ...(execute?.params ?? [])]
    const whole = classify({ sql: parsed.sql, node: { SelectStmt: { ...select, targetList } } }, harmless)
    if (whole.way !== 'read') return own
    return prepare === undefined ? whole : { ...own, way: 'read', isSeen: false }
  }

  /** Call it when a statement has succeeded. */
  note({ node }: Parsed): void {
    const [prepare, deallocate] = [as(node, 'PrepareStmt'), as(node, 'DeallocateStmt')]
    if (prepare?.query !== undefined) this.#queries.set(prepare.name ?? '', prepare.query)
    else if (deallocate?.name !== undefined) this.#queries.delete(deallocate.name)
    else if (deallocate !== undefined || as(node, 'DiscardStmt')?.target === 'DISCARD_ALL') this.#queries.clear()
  }
}
