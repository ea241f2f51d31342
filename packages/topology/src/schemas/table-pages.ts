/**
 * The tables of a schema version are texts of its manifest. Each is a page of definitions, one a line, in the order of
 * their keys, and is named by its first key. The keys alone decide where a page begins. So a version shares with its
 * parent all pages whose tables did not change, and one table is found with one read.
 */
import { crc32 } from 'node:zlib'
import type { Manifest } from '../rollouts/manifest.ts'
import type { TableDefinition, TableName } from './table-definition.ts'

const PREFIX = 'tables/'
const TABLES_PER_PAGE = 16
const PAGE_BYTES = 128 * 1024

/** Orders the tables. It has no tab and no line end. */
export const tableKey = ({ schema, name }: TableName): string =>
  [schema, name].map((each) => JSON.stringify(each).slice(1, -1)).join('"')

/** The texts for a manifest, by name. */
export function tablePages(tables: Iterable<TableDefinition>): Record<string, string> {
  const keyed = Array.from(tables, (table) => ({ key: tableKey(table), table }))
  const pages: { first: string; text: string }[] = []
  for (const { key, table } of keyed.toSorted((a, b) => (a.key < b.key ? -1 : 1))) {
    const line = `\n${key}\t${JSON.stringify(table)}`
    const page = pages.at(-1)
    if (page === undefined || crc32(key) % TABLES_PER_PAGE === 0 || page.text.length + line.length > PAGE_BYTES)
      pages.push({ first: key, text: line })
    else page.text += line
  }
  return Object.fromEntries(pages.map(({ first, text }) => [PREFIX + first, text]))
}

export interface TablePage {
  /** The key of its first table. */
  readonly first: string
  readonly digest: string
}

/** In the order of their keys. */
export function pagesOf({ texts }: Pick<Manifest, 'texts'>): TablePage[] {
  return Object.entries(texts)
    .flatMap(([name, digest]) => (name.startsWith(PREFIX) ? [{ first: name.slice(PREFIX.length), digest }] : []))
    .toSorted((a, b) => (a.first < b.first ? -1 : 1))
}

/** The position of the only page that can have this key. */
export function pageFor(pages: readonly TablePage[], key: string): number {
  let [low, high] = [0, pages.length - 1]
  while (low < high) {
    const middle = (low + high + 1) >> 1
    if ((pages[middle]?.first ?? '') <= key) low = middle
    else high = middle - 1
  }
  return low
}

const definitionIn = (line: string): TableDefinition => JSON.parse(line.slice(line.indexOf('\t') + 1))

export const tablesIn = (page: Buffer): TableDefinition[] => page.toString().split('\n').slice(1).map(definitionIn)

/** Parses only that table. */
export function tableIn(page: Buffer, key: string): TableDefinition | undefined {
  const start = page.indexOf(`\n${key}\t`)
  if (start < 0) return undefined
  const end = page.indexOf('\n', start + 1)
  return definitionIn(page.toString('utf8', start, end < 0 ? page.length : end))
}
