import { tableKey } from '@meridian/topology'
import type { Judged } from './judge-script.ts'
import { isCopied } from './schema.ts'
import type { Change } from './schema.ts'
import { all, as, Statement } from './statement.ts'

export interface Staged extends Judged {
  /** Why it runs after the gate. Undefined if it runs before. */
  readonly contract: string | undefined
  /** It adds something, and waits only for an earlier statement. */
  readonly isHeldBack: boolean
}

/**
 * Sorts the statements of a file into the two stages. A statement overtakes earlier ones that wait for the gate only
 * if it mentions nothing that they change.
 */
export function staged(judged: readonly Judged[]): Staged[] {
  const waiting: { readonly by: Judged; readonly names: readonly string[] }[] = []
  return judged.map((each) => {
    const { verdict, block } = each
    const mentions = waiting.length === 0 ? new Set<string>() : mentionsOf(each)
    const isSibling = (other: Judged): boolean => block !== undefined && other.block === block
    const needed = waiting.find(
      ({ by, names }) => !(isSibling(by) && by.verdict.trails) && names.every((name) => mentions.has(name)),
    )?.by
    const sibling = judged.find((other) => isSibling(other) && !other.verdict.trails && reasonOf(other))
    const held =
      (needed && `it depends on line ${needed.line}`) ??
      (sibling && `it is in one transaction with line ${sibling.line}`)
    const contract = reasonOf(each) ?? held
    if (contract !== undefined) {
      const names = [...(verdict.names ?? []).map((name) => [name]), ...each.changes.flatMap(namesOf)]
      waiting.push(...names.map((group) => ({ by: each, names: group })))
    }
    return { ...each, contract, isHeldBack: reasonOf(each) === undefined && held !== undefined }
  })
}

/**
 * After the gate, a standby may be ahead of its owner, and nothing is taken back. So there a statement needs a freeze if the
 * standby would refuse a row that the owner still takes, or would store other values.
 */
export function withFreezes(statements: readonly Staged[]): Staged[] {
  /** Tables of this version, and whether they join the streams at the gate. The others join at its end. */
  const joinsAtGate = new Map<string, boolean>()
  return statements.map((each) => {
    const { verdict, changes, contract, statement } = each
    if (as(statement.node, 'CreateStmt') !== undefined)
      for (const { before, after } of changes)
        if (after && !before) joinsAtGate.set(tableKey(after), contract === undefined)
    const isHarmful = ({ before, after }: Change): boolean => {
      if (!before || !after || !isCopied(after)) return false
      const joins = joinsAtGate.get(tableKey(after))
      const isReshaped = JSON.stringify(before.columns) !== JSON.stringify(after.columns)
      return joins !== false && (verdict.tightens === true || (joins === true && isReshaped))
    }
    const freeze = contract !== undefined && verdict.concurrent?.isRequired !== true && changes.some(isHarmful)
    return freeze ? { ...each, verdict: { ...verdict, freeze } } : each
  })
}

const reasonOf = ({ verdict }: Judged): string | undefined =>
  verdict.contract ?? (verdict.undo === undefined ? 'it could not be taken back' : undefined)

/** Stands for all columns of the table beside it. No name has a NUL. */
const ALL_COLUMNS = '\0'

function mentionsOf({ statement, verdict }: Judged): Set<string> {
  const mentions = new Set((verdict.sql ?? [statement.text]).flatMap((sql) => [...new Statement(sql).mentions()]))
  const { node } = statement
  // The bodies of functions are text, and a foreign key needs an index that it does not name.
  const isWide =
    all(node, 'A_Star').length > 0 ||
    as(node, 'InsertStmt') !== undefined ||
    as(node, 'CreateFunctionStmt') !== undefined ||
    all(node, 'Constraint').some(({ contype }) => contype === 'CONSTR_PRIMARY' && as(node, 'CreateStmt') === undefined)
  return isWide ? mentions.add(ALL_COLUMNS) : mentions
}

/** Groups of names. A statement that mentions all of one group depends on the change. */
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
