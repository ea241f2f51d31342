import type { SchemaVersionInfo } from '@meridian/protocol'
import {
  compareLabels,
  isRollingOut,
  isUnfinished,
  pageFor,
  pagesOf,
  tableIn,
  tableKey,
  tablesIn,
} from '@meridian/topology'
import type { StoredVersion, SubjectRecord, TableDefinition, TableName, TablePage, Versions } from '@meridian/topology'

/** A version without its texts. */
type Entry = Omit<SchemaVersionInfo, 'state'> & { readonly hasContract: boolean }

/** The versions whose lists of pages are kept. */
const PAGE_LISTS_MAX = 64

/** The versions of one keyspace, as its record had them at one time. */
export class History {
  readonly #record: SubjectRecord | undefined
  readonly #entries: readonly Entry[]

  constructor(record: SubjectRecord | undefined, entries: readonly Entry[]) {
    this.#record = record
    this.#entries = entries
  }

  get length(): number {
    return this.#entries.length
  }

  get active(): SchemaVersionInfo | undefined {
    return this.at(this.#record?.active.number ?? 0)
  }

  at(number: number): SchemaVersionInfo | undefined {
    const [entry, record] = [this.#entries[number - 1], this.#record]
    if (entry === undefined || record === undefined) return undefined
    const { hasContract, ...version } = entry
    const { stage, active } = record
    const isBehindGate = stage === 'active' || (stage === 'contract' && isRollingOut(record))
    const isContracting = number === active.number && ((hasContract && isBehindGate) || isUnfinished(record))
    return { ...version, state: number > active.number ? 'pending' : isContracting ? 'contracting' : 'applied' }
  }

  /** By label, or by `@` and number. A later baseline may repeat a label: then it is the newest. */
  find(name: string): SchemaVersionInfo | undefined {
    if (/^@\d+$/.test(name)) return this.at(Number(name.slice(1)))
    const entries = this.#entries
    const found =
      entries.findLast(({ label }) => label === name) ??
      entries.findLast(({ label }) => compareLabels(label, name) === 0)
    return this.at(found?.number ?? 0)
  }

  /** The version that has brought what the name stands for. */
  applied(name: string): SchemaVersionInfo | undefined {
    const including = name.startsWith('@')
      ? undefined
      : this.#entries.find(({ label, baseline }) =>
          baseline ? compareLabels(label, name) >= 0 : compareLabels(label, name) === 0,
        )
    const found = including === undefined ? this.find(name) : this.at(including.number)
    return found?.state === 'applied' ? found : undefined
  }
}

/** Reads the tables of versions. A call costs one page, however many tables there are. */
export class SchemaCatalog {
  readonly #versions: Versions
  /** By subject. */
  readonly #entries = new Map<string, readonly Entry[]>()
  /** By digest, the last used at the end. */
  readonly #pages = new Map<string, readonly TablePage[]>()

  constructor(versions: Versions) {
    this.#versions = versions
  }

  async history(record: SubjectRecord | undefined, signal: AbortSignal): Promise<History> {
    if (record === undefined) return new History(record, [])
    const head = isRollingOut(record) ? record.wanted : record.active
    let entries = this.#entries.get(record.subject) ?? []
    if ((entries.at(-1)?.digest ?? '') !== head.digest) {
      // After a rollback or a restore, the last ones that are known may be of another history.
      const kept = entries.slice(0, Math.max(0, Math.min(head.number, record.active.number) - 1))
      const added = await this.#versions.history(head.digest, kept.length, signal)
      const fits = added[0]?.parent === (kept.at(-1)?.digest ?? '')
      entries = fits
        ? [...kept, ...added.map(entryOf)]
        : (await this.#versions.history(head.digest, 0, signal)).map(entryOf)
      this.#entries.set(record.subject, entries)
    }
    return new History(record, entries)
  }

  async table(digest: string, name: TableName, signal: AbortSignal): Promise<TableDefinition | undefined> {
    const [pages, key] = [await this.#pagesOf(digest, signal), tableKey(name)]
    const page = pages[pageFor(pages, key)]
    return page && tableIn(await this.#versions.text(page.digest, signal), key)
  }

  /** Those whose key follows `after`. */
  async *tables(digest: string, after: string, signal: AbortSignal): AsyncGenerator<TableDefinition> {
    const pages = await this.#pagesOf(digest, signal)
    for (const page of pages.slice(pageFor(pages, after)))
      yield* tablesIn(await this.#versions.text(page.digest, signal)).filter((table) => tableKey(table) > after)
  }

  async #pagesOf(digest: string, signal: AbortSignal): Promise<readonly TablePage[]> {
    const pages = this.#pages.get(digest) ?? pagesOf(await this.#versions.version(digest, signal))
    this.#pages.delete(digest)
    this.#pages.set(digest, pages)
    const [oldest = ''] = this.#pages.keys()
    if (this.#pages.size > PAGE_LISTS_MAX) this.#pages.delete(oldest)
    return pages
  }
}

function entryOf({ number, label, digest, facts, contract: hasContract }: StoredVersion): Entry {
  const { description = '', baseline, createdAt = '', createdBy = '' } = facts
  return { number, label, digest, description, baseline: baseline === 'true', createdAt, createdBy, hasContract }
}
