import type { RecordChange, Snapshot } from './snapshot.ts'

type Records = Snapshot['records']

export function hasRecord(records: Records, key: string, value: Uint8Array): boolean {
  const known = records.get(key)
  return known !== undefined && Buffer.compare(known, value) === 0
}

export function* changesBetween(before: Records, after: Records): Generator<RecordChange> {
  for (const key of before.keys()) if (!after.has(key)) yield { key, value: undefined }
  for (const [key, value] of after) if (!hasRecord(before, key, value)) yield { key, value }
}
