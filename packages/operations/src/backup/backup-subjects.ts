import { ReadTierResponse } from '@meridian/protocol'
import { SUBJECT_PREFIX, TEXT_PREFIX, textBatches } from '@meridian/topology'
import type { Manifest } from './manifest.ts'
import { readPart } from './part.ts'
import type { BackupFiles } from './part.ts'

const RECORDS_PER_CALL = 100

/** The requests that bring back the schemas and parameters of a backup: first the texts of all regions, then the records. */
export async function subjectBatches(
  files: BackupFiles,
  { global, regions }: Pick<Manifest, 'global' | 'regions'>,
): Promise<{ readonly texts: Buffer[]; readonly records: Buffer[] }[]> {
  const valuesOf = async (tiers: readonly Manifest['global'][], prefix: string): Promise<Iterable<Buffer>> => {
    const found = new Map<string, Buffer>()
    for (const tier of tiers)
      for await (const { records } of readPart(files, tier.records, ReadTierResponse))
        for (const { key, value = Buffer.of() } of records)
          if (key.startsWith(prefix)) found.set(key, Buffer.from(value))
    return found.values()
  }
  const subjects = textBatches(await valuesOf([global], SUBJECT_PREFIX), RECORDS_PER_CALL)
  if (subjects.length === 0) return []
  return [
    ...textBatches(await valuesOf(Object.values(regions), TEXT_PREFIX)).map((texts) => ({ texts, records: [] })),
    ...subjects.map((records) => ({ texts: [], records })),
  ]
}
