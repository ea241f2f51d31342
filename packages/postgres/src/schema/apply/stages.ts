import { tableKey } from '@meridian/topology'
import { isCopied } from '../definitions/schema.ts'
import type { Change } from '../definitions/schema.ts'
import { all, as, Statement } from '../definitions/statement.ts'
import type { Judged } from './judge-script.ts'

// Decides when each statement of a migration runs in `meridian schema apply`. The gate is the commit that makes the new
// schema version active. Statements that can be undone run before it (expand), and the others after it (contract).
//
// That reorders the file, which must not change its meaning. Example: in `DROP COLUMN note; ADD COLUMN note int`, the drop
// waits for the gate, so the addition must wait too. Dependencies are found conservatively, by the names that a statement
// mentions.

export interface Staged extends Judged {
  /** Why the statement runs after the gate. Undefined if it runs before. */
  readonly contract: string | undefined
  /** The statement could run before the gate, but depends on one that cannot, or shares its transaction. */
  readonly isHeldBack: boolean
}

/**
 * Sorts the statements of a file into the two stages. A statement overtakes earlier ones that wait for the gate only
 * if it mentions nothing that they change.
 */
export function staged(judged: readonly Judged[]): Staged[] {
  const waiting: { readonly by: Judged; readonly names: readonly string[] }[] = []
  return judged.map((each) => {
    const { assessment, block } = each
    const mentions = waiting.length === 0 ? new Set<string>() : mentionsOf(each)
    // Siblings share a BEGIN block, so one that waits for the gate holds back the others, unless it may leave the block
    // (`trails`).
    const isSibling = (other: Judged): boolean => block !== undefined && other.block === block
    const dependency = waiting.find(
      ({ by, names }) => !(isSibling(by) && by.assessment.trails) && names.every((name) => mentions.has(name)),
    )?.by
    const sibling = judged.find((other) => isSibling(other) && !other.assessment.trails && reasonOf(other))
    const whyHeldBack =
      (dependency && `it depends on line ${dependency.line}`) ??
      (sibling && `it is in one transaction with line ${sibling.line}`)
    const contract = reasonOf(each) ?? whyHeldBack
    if (contract !== undefined) {
      const names = [...(assessment.names ?? []).map((name) => [name]), ...each.changes.flatMap(namesOf)]
      waiting.push(...names.map((group) => ({ by: each, names: group })))
    }
    return { ...each, contract, isHeldBack: reasonOf(each) === undefined && whyHeldBack !== undefined }
  })
}

/**
 * Marks further statements as needing a freeze, a pause of all writes in which all databases change together. After the gate,
 * a subscriber may change before its publisher, and nothing is undone. So a statement needs a freeze there if the subscriber
 * would reject a row that the publisher still accepts, or would store other values.
 */
export function withFreezes(statements: readonly Staged[]): Staged[] {
  /** For each table that this version creates: true if its replication begins at the gate, false if after the last step. */
  const joinsAtGate = new Map<string, boolean>()
  return statements.map((each) => {
    const { assessment, changes, contract, statement } = each
    if (as(statement.node, 'CreateStmt') !== undefined)
      for (const { before, after } of changes)
        if (after && !before) joinsAtGate.set(tableKey(after), contract === undefined)
    const isHarmful = ({ before, after }: Change): boolean => {
      if (!before || !after || !isCopied(after)) return false
      const joins = joinsAtGate.get(tableKey(after))
      const isReshaped = JSON.stringify(before.columns) !== JSON.stringify(after.columns)
      // `joins` is undefined for an existing table. `tightens` means that the table now rejects rows that it accepted before.
      return joins !== false && (assessment.tightens === true || (joins === true && isReshaped))
    }
    const freeze = contract !== undefined && assessment.concurrent?.isRequired !== true && changes.some(isHarmful)
    return freeze ? { ...each, assessment: { ...assessment, freeze } } : each
  })
}

const reasonOf = ({ assessment }: Judged): string | undefined =>
  assessment.contract ?? (assessment.undo === undefined ? 'it could not be taken back' : undefined)

/** A pseudo-name for a statement that may use any column of its tables. It cannot collide, because no identifier has a NUL. */
const ALL_COLUMNS = '\0'

function mentionsOf({ statement, assessment }: Judged): Set<string> {
  const mentions = new Set((assessment.sql ?? [statement.text]).flatMap((sql) => [...new Statement(sql).mentions()]))
  const { node } = statement
  // These statements depend on columns or keys that they need not name. A function's body, for example, is opaque text.
  const mayUseAnyColumn =
    all(node, 'A_Star').length > 0 ||
    as(node, 'InsertStmt') !== undefined ||
    as(node, 'CreateFunctionStmt') !== undefined ||
    all(node, 'Constraint').some(({ contype }) => contype === 'CONSTR_PRIMARY' && as(node, 'CreateStmt') === undefined)
  return mayUseAnyColumn ? mentions.add(ALL_COLUMNS) : mentions
}

/** Describes a table change as groups of names. A statement that mentions every name of one group depends on the change. */
function namesOf({ before, after }: Change): string[][] {
  const table = (after ?? before)?.name ?? ''
  const differing = (list: 'columns' | 'constraints' | 'indexes') => {
    const [old, next] = [before?.[list] ?? [], after?.[list] ?? []].map((parts) =>
      parts.map((part) => ({ part, text: JSON.stringify(part) })),
    )
    const lacking = (from: typeof old, to: typeof old) =>
      (from ?? []).filter(({ text }) => !to?.some((other) => other.text === text)).map(({ part }) => part)
    return [...lacking(old, next), ...lacking(next, old)]
  }
  const parts = [...differing('constraints'), ...differing('indexes')]
  const named = parts.map(({ name }) => [name])
  if (before === undefined || after === undefined) return [[table], ...named]
  // A foreign key names the columns of the unique index that it needs.
  const keys = parts.flatMap((part) =>
    ('unique' in part && part.unique) || ('kind' in part && part.kind === 'unique')
      ? [[table, 'references', ...part.columns]]
      : [],
  )
  return [[table, ALL_COLUMNS], ...differing('columns').map(({ name }) => [table, name]), ...named, ...keys]
}
