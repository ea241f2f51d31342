// Classifies a SQL text by its transaction control, from the first words of each statement. The proxy uses this shape to
// know where transactions begin and end, and whether a text can safely be sent again to another database.

import { sqlTokens } from '@meridian/postgres/statements'

/** What the statements of one text do to the transaction. */
export interface SqlShape {
  /** The text is one statement that reads or writes rows. It cannot commit a part of its work. */
  readonly isAtomic: boolean
  /** The text is one statement, which is BEGIN. */
  readonly isBegin: boolean
  /** The text's first statement is BEGIN. */
  readonly begins: boolean
  /** The text has CALL or DO, which may commit a part of their work. */
  readonly hasProcedure: boolean
  readonly hasSavepoint: boolean
  /** The text has ROLLBACK TO. */
  readonly rewinds: boolean
  /** A statement follows a ROLLBACK TO, and is neither RELEASE nor the end of the transaction. */
  readonly worksAfterRewind: boolean
  /** A SET or `set_config` follows a SAVEPOINT. */
  readonly setsAfterSavepoint: boolean
  /** True if the text drops all prepared statements, or else the name of the last one that it drops. */
  readonly deallocates: true | string | undefined
  /**
   * If the text ends a transaction, what follows the first end: `nothing`, only the `begin` of the next transaction, or
   * `work`.
   */
  readonly afterEnd: 'nothing' | 'begin' | 'work' | undefined
}

const PLAIN: SqlShape = {
  isAtomic: false,
  isBegin: false,
  begins: false,
  hasProcedure: false,
  hasSavepoint: false,
  rewinds: false,
  worksAfterRewind: false,
  setsAfterSavepoint: false,
  deallocates: undefined,
  afterEnd: undefined,
}
const ATOMIC: SqlShape = { ...PLAIN, isAtomic: true }
/** The shape that is assumed for a statement whose text is not known: like a procedure, it may commit a part of its work. */
export const UNKNOWN_SHAPE: SqlShape = { ...PLAIN, hasProcedure: true }

const ROWS = /^\s*(?:select|insert|update|delete|merge|with|values|table|\()/i
const ROWS_WORD = /^(?:select|insert|update|delete|merge|with|values|table|\()(?: |$)/
/** How many words of a statement are read: enough to recognize `ROLLBACK WORK AND NO CHAIN`. */
const HEAD_WORDS = 5
const SHORT_BYTES = 64
const SHORT_MAX = 256
/** The cached shapes of short texts, such as BEGIN and COMMIT. */
const short = new Map<string, SqlShape>()

/** Returns the shape of a text. @param hasBackslashes whether `standard_conforming_strings` is off */
export function shapeOf(sql: string, hasBackslashes: () => boolean): SqlShape {
  // The common case, a single query or data change, needs no tokens.
  const semicolon = sql.indexOf(';')
  if ((semicolon < 0 || semicolon === sql.length - 1) && ROWS.test(sql)) return ATOMIC
  // A text with a backslash is not cached, because its meaning depends on the session's `standard_conforming_strings`.
  if (sql.length > SHORT_BYTES || sql.includes('\\')) return read(sql, hasBackslashes())
  let shape = short.get(sql)
  if (shape === undefined) {
    if (short.size >= SHORT_MAX) short.clear()
    short.set(sql, (shape = read(sql, false)))
  }
  return shape
}

function read(sql: string, backslashes: boolean): SqlShape {
  let shape: SqlShape | undefined
  for (const head of headsOf(sql, backslashes)) {
    const isBegin = /^(?:begin|start)\b/.test(head)
    const rewinds = /^rollback (?:work |transaction )?to\b/.test(head)
    const isEnd = !rewinds && /^(?:(?:commit|end|rollback|abort)\b(?! prepared)|prepare transaction \?)/.test(head)
    // The name after DEALLOCATE, or `all` for DEALLOCATE ALL and DISCARD ALL.
    const dropped = /^(?:discard (?=all$)|deallocate (?:prepare )?)(.+)/.exec(head)?.[1]
    const before = shape ?? PLAIN
    shape = {
      isAtomic: shape === undefined && ROWS_WORD.test(head),
      isBegin: shape === undefined && isBegin,
      begins: shape?.begins ?? isBegin,
      hasProcedure: before.hasProcedure || /^(?:call|do)\b/.test(head),
      hasSavepoint: before.hasSavepoint || head.startsWith('savepoint '),
      rewinds: before.rewinds || rewinds,
      worksAfterRewind: before.worksAfterRewind || (before.rewinds && !isEnd && !head.startsWith('release ')),
      setsAfterSavepoint: before.setsAfterSavepoint || (before.hasSavepoint && /^set |\bset_config\b/.test(head)),
      deallocates: dropped === 'all' || before.deallocates === true || (dropped ?? before.deallocates),
      afterEnd: afterEndOf(before, head, isBegin, isEnd),
    }
  }
  return shape ?? PLAIN
}

function afterEndOf({ afterEnd }: SqlShape, head: string, isBegin: boolean, isEnd: boolean): SqlShape['afterEnd'] {
  if (afterEnd !== undefined) return afterEnd === 'nothing' && isBegin ? 'begin' : 'work'
  if (!isEnd) return undefined
  return head.endsWith('and chain') ? 'begin' : 'nothing'
}

/** The first words of each statement, and `set_config` wherever it occurs. A literal is `?`. */
function* headsOf(sql: string, backslashes: boolean): Generator<string> {
  const isSingle = !sql.includes(';')
  let words: string[] = []
  // A semicolon between BEGIN ATOMIC and END, in the body of a function, does not end the statement. `depth` counts that block,
  // and each CASE in it, which has an END too.
  let depth = 0
  let last = ''
  for (const { kind, text } of sqlTokens(sql, backslashes)) {
    const word = kind === 'name' || kind === 'sign' ? text : '?'
    if (words[0] === 'create' && (depth > 0 ? word === 'case' : last === 'begin' && word === 'atomic')) depth++
    else if (depth > 0 && word === 'end') depth--
    last = word
    if (kind === 'sign' && word === ';' && depth === 0) {
      if (words.length > 0) yield words.join(' ')
      words = []
    } else if (words.length < HEAD_WORDS || word.endsWith('set_config')) words.push(word)
    else if (isSingle) break
  }
  if (words.length > 0) yield words.join(' ')
}
