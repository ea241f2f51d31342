import { unchanged } from '@meridian/store'
import type { Store } from '@meridian/store'
import { MeridianError } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { NO_ACCESS } from './access-changes.ts'
import { ACCESS_KEY, decodeAccess, encodeAccess } from './access-record.ts'
import type { AccessRecord } from './access-record.ts'

const NONE = 0n as Revision
/** Changes of roles are rare, so a second attempt nearly always commits. */
const ATTEMPTS = 5

/**
 * Commits `change` of the current record. Another change that comes first is kept.
 *
 * @param change throws MeridianError when it is not allowed
 */
export async function changeAccess(
  store: Store,
  change: (record: AccessRecord) => AccessRecord,
  signal: AbortSignal,
): Promise<{ readonly record: AccessRecord; readonly revision: Revision }> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    const stored = await store.get(ACCESS_KEY, { signal })
    const before = stored === undefined ? NO_ACCESS : decodeAccess(stored.value)
    const record = change(before)
    if (record === before) return { record, revision: stored?.modRevision ?? NONE }
    const outcome = await store.txn(
      {
        guards: [unchanged(ACCESS_KEY, stored)],
        operations: [{ kind: 'put', key: ACCESS_KEY, value: encodeAccess(record) }],
      },
      signal,
    )
    if (outcome.committed) return { record, revision: outcome.revision }
  }
  throw new MeridianError('RANGE_BUSY', 'others are changing the roles at the same time; try again')
}
