import type { Revision } from '@meridian/topology'
import type { Guard, StoreRecord } from './store.ts'

/** A guard that holds while the key has this record, or has none if `record` is undefined. */
export const unchanged = (
  key: string,
  record: Pick<StoreRecord, 'modRevision'> | undefined,
): Extract<Guard, { kind: 'mod-revision' }> => ({
  kind: 'mod-revision',
  key,
  equals: record?.modRevision ?? (0n as Revision),
})
