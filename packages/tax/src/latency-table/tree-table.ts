import { isMap, isNode, isScalar, isSeq } from 'yaml'

import { parseYamlTree } from '../yaml-tree.ts'
import type { Tables } from './tables.ts'

const TOKENS_MAX = 1_000_000
const SHAPES =
  'write records such as [{"from": "a", "to": "b", "ms": 70.5}], a matrix such as {"a": {"b": 70.5}}, or a list of names beside a list of rows, with nothing around them'

/** Reads JSON or YAML: a list of records, a list of rows, a map of maps, or a list of names beside a list of rows. */
export function readTree(text: string, tables: Tables): void {
  const advice = 'save the table as CSV'
  const { document, faults, lines } = parseYamlTree(text, { tokensMax: TOKENS_MAX, advice, strict: false })
  const lineAt = (offset = 0): number => lines.linePos(offset).line
  if (document === undefined) return tables.refuse(lineAt(faults[0]?.offset), faults[0]?.text ?? '')
  const lineOf = (node: unknown): number => lineAt(isNode(node) ? node.range?.[0] : 0)
  const refuse = (node: unknown): never => tables.refuse(lineOf(node), `this is no table of round trips: ${SHAPES}`)
  // Keep the text as written: a user who searches for 70.50 will not find 70.5.
  const textOf = (node: unknown): string => (isScalar(node) ? (node.source ?? '') : node === null ? '' : refuse(node))
  const cellsOf = (node: unknown): string[] => (isSeq(node) ? node.items.map(textOf) : refuse(node))

  const root = document.contents
  const maps = isSeq(root) ? root.items.flatMap((item) => (isMap(item) ? [item] : [])) : []
  if (isSeq(root) && maps.length === root.items.length) {
    const records = maps.map((record) => ({
      line: lineOf(record),
      fields: new Map(record.items.map(({ key, value }) => [textOf(key), isScalar(value) ? textOf(value) : ''])),
    }))
    const keys = [...new Set(records.flatMap(({ fields }) => [...fields.keys()]))]
    tables.add(lineOf(root), keys)
    for (const { line, fields } of records)
      tables.add(
        line,
        keys.map((key) => fields.get(key) ?? ''),
      )
  } else if (isSeq(root)) {
    for (const row of root.items) tables.add(lineOf(row), cellsOf(row))
  } else if (!isMap(root)) refuse(root)
  else if (root.items.length === 2 && root.items.every(({ value }) => isSeq(value))) {
    const rows = root.items.find(({ value }) => isSeq(value) && value.items.every(isSeq))
    const names = cellsOf(root.items.find((item) => item !== rows)?.value)
    if (!isSeq(rows?.value) || rows.value.items.length !== names.length) return refuse(root)
    // The key of the rows may name their unit.
    tables.add(lineOf(root), [textOf(rows.key), ...names])
    for (const [at, row] of rows.value.items.entries()) tables.add(lineOf(row), [names[at] ?? '', ...cellsOf(row)])
  } else {
    tables.add(lineOf(root), ['from', 'to', 'time'])
    for (const { key: from, value: row } of root.items) {
      if (!isMap(row) && !(isScalar(row) && row.value === null)) refuse(from)
      for (const { key, value } of isMap(row) ? row.items : []) tables.add(lineOf(key), [from, key, value].map(textOf))
    }
  }
}
