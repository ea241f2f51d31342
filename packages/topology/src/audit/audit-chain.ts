import { hash } from 'node:crypto'
import type { AuditRecord } from './audit-record.ts'

/**
 * A file of audit records. Each line is JSON and has the hash of the line before, so nothing can be changed, removed or moved
 * without changing all later lines. A checkpoint that is kept elsewhere shows that too.
 *
 *     {"line":2,"previous":"<hash of line 1>","incarnation":"1","revision":"345","record":{...}}
 */
export interface AuditLine {
  /** The first line is 1. */
  readonly line: number
  readonly previous: string
  /** Of the store when the record was copied. Around a restore, two servers may name different ones for one record. */
  readonly incarnation: string
  readonly revision: string
  /** True if records between the line before and this one may be missing: the store had dropped that part of its history. */
  readonly gap?: true
  readonly record: AuditRecord
}

/** The name of the log of a region's store. A region may be called as the log of the global tier is; no region has an underscore. */
export const regionalLogName = (region: string): string => (region === 'global' ? 'global_region' : region)

export const regionOfLogName = (name: string): string => (name === 'global_region' ? 'global' : name)

/** Where a chain ends: the number of its lines, and the hash of the last one. */
export interface ChainEnd {
  readonly count: number
  readonly hash: string
}

export const EMPTY_CHAIN: ChainEnd = { count: 0, hash: '0'.repeat(64) }

/** A record that was read from the store, as its JSON text. */
export interface AuditEntry {
  readonly incarnation: string
  readonly revision: string
  readonly gap?: boolean
  readonly record: string
}

/** The next line of a chain, without its end of line. */
export function chainLine({ count, hash: previous }: ChainEnd, entry: AuditEntry): string {
  const { incarnation, revision, gap, record } = entry
  const facts = JSON.stringify({ line: count + 1, previous, incarnation, revision, ...(gap === true ? { gap } : {}) })
  // The record stays as it was stored.
  return `${facts.slice(0, -1)},"record":${record}}`
}

export const chainEnd = (count: number, line: string): ChainEnd => ({ count, hash: hash('sha256', line) })

/** The same in every log that has the record. A revision alone is not enough: a new store counts from 1. */
export const auditRecordId = ({ revision, record }: AuditLine): string =>
  `${revision} ${hash('sha256', JSON.stringify(record)).slice(0, HASH_CHARS)}`

/** Enough to tell two lines apart, and short enough for a million. */
export const HASH_CHARS = 16

/** @throws Error when it is no line of a chain */
export function parseAuditLine(text: string): AuditLine {
  const parsed = JSON.parse(text) as Partial<AuditLine> | null
  const { line, previous, incarnation, revision, record } = parsed ?? {}
  if (
    !Number.isSafeInteger(line) ||
    typeof previous !== 'string' ||
    typeof incarnation !== 'string' ||
    typeof revision !== 'string' ||
    typeof record?.stamp !== 'string' ||
    !Array.isArray(record.changes)
  )
    throw new Error('it is no line of an audit log')
  return parsed as AuditLine
}

/** Follows a chain line by line, and tells where it is broken. */
export class ChainCheck {
  #end = EMPTY_CHAIN
  readonly #problems: string[] = []
  readonly #changes: string[] = []

  get end(): ChainEnd {
    return this.#end
  }

  /** One text for each place where the chain is broken, at most `PROBLEMS_MAX`. */
  get problems(): readonly string[] {
    return this.#problems
  }

  /** The problems that a part which was not read cannot explain. */
  get changes(): readonly string[] {
    return this.#changes
  }

  /** @returns the line; undefined if it cannot be read */
  next(text: string): AuditLine | undefined {
    const { count, hash: expected } = this.#end
    let line: AuditLine | undefined
    try {
      line = parseAuditLine(text)
      if (line.line !== count + 1) {
        const cause = count === 0 ? 'the beginning was removed or moved' : 'lines were removed or moved'
        tell(this.#problems, `line ${count + 1} says that it is line ${line.line}: ${cause}`)
      } else if (line.previous !== expected)
        this.#changed(
          count === 0 ? 'line 1 follows another line: the beginning was removed' : `line ${count} was changed`,
        )
    } catch {
      this.#changed(`line ${count + 1} cannot be read`)
    }
    this.#end = chainEnd(line?.line ?? count + 1, text)
    return line
  }

  #changed(problem: string): void {
    tell(this.#problems, problem)
    tell(this.#changes, problem)
  }
}

function tell(problems: string[], problem: string): void {
  if (problems.length < PROBLEMS_MAX) problems.push(problem)
}

const PROBLEMS_MAX = 20
