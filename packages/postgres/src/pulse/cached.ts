import type { Database } from '../db/connection.ts'
import { readInputs } from './pulse.ts'

/**
 * Caches the result of queries that read only what the input `catalog` covers. Each call reads that digest anew, so no
 * result is older than its call. The cache is kept by connection, because none survives a restore.
 */
export function cachedByCatalog<T>(read: (db: Database) => Promise<T>): (db: Database) => Promise<T> {
  const known = new WeakMap<Database, { readonly digest: string; readonly result: T }>()
  const readDigest = async (db: Database): Promise<string | undefined> =>
    (await readInputs(db, ['catalog'])).catalog?.[0] ?? undefined
  return async (db) => {
    const [digest, before] = [await readDigest(db), known.get(db)]
    if (before !== undefined && before.digest === digest) return before.result
    const result = await read(db)
    // A table that is created meanwhile, and dropped later, would bring the first digest back.
    if (digest !== undefined && digest === (await readDigest(db))) known.set(db, { digest, result })
    return result
  }
}
