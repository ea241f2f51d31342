import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

type Snapshot = 'fields' | 'postgres-fields'

const fileOf = (name: Snapshot): string => join(import.meta.dirname, `${name}.txt`)

export const readSnapshot = (name: Snapshot): string[] => readFileSync(fileOf(name), 'utf8').split('\n').filter(Boolean)

/** Only the fields of the last release are promised, so each release replaces them. */
export function writeSnapshot(name: Snapshot, lines: readonly string[]): void {
  writeFileSync(fileOf(name), `${[...new Set(lines)].toSorted().join('\n')}\n`)
}
