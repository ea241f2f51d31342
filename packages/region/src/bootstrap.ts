import { TXN_OPERATIONS_MAX, unchanged } from '@meridian/store'
import type { Store } from '@meridian/store'
import {
  decodeIncarnation,
  decodeStoreIdentity,
  encodeStoreIdentity,
  EVENT_PREFIXES,
  INCARNATION_KEY,
  PAYLOAD_PREFIX,
  STAMP_KEY,
  STORE_IDENTITY_KEY,
} from '@meridian/topology'
import type { ObservedStore, Incarnation, Revision, StoreIdentity } from '@meridian/topology'

const ABSENT = 0n as Revision

/** Reads the identity of the store E, by a linearizable read. */
export async function findStore(store: Store, signal: AbortSignal): Promise<ObservedStore> {
  const { records } = await store.list(INCARNATION_KEY, { signal })
  const identity = records.find(({ key }) => key === STORE_IDENTITY_KEY)
  if (identity !== undefined) return { kind: 'named', identity: decodeStoreIdentity(identity.value) }
  const held = records.find(({ key }) => key === INCARNATION_KEY)
  if (held === undefined) return { kind: 'empty' }
  return { kind: 'nameless', incarnation: decodeIncarnation(held.value) }
}

/**
 * Writes the first records of E, which every other transaction needs, if the store has no identity yet. It is one
 * guarded transaction, so several servers may do it at once. Only G can tell whether an empty store may begin
 * (`nextStoreStep`).
 *
 * @param stamp the last stamp of G, as stored there. The stamps of E begin above it
 */
export async function beginStore(
  store: Store,
  identity: StoreIdentity,
  stamp: Uint8Array,
  signal: AbortSignal,
): Promise<void> {
  const named = { kind: 'put', key: STORE_IDENTITY_KEY, value: encodeStoreIdentity(identity) } as const
  const nameless = { kind: 'create-revision', key: STORE_IDENTITY_KEY, equals: ABSENT } as const
  const held = Buffer.from(String(identity.incarnation))
  const { committed } = await store.txn(
    {
      guards: [nameless, { kind: 'create-revision', key: INCARNATION_KEY, equals: ABSENT }],
      operations: [
        named,
        { kind: 'put', key: INCARNATION_KEY, value: held },
        { kind: 'put', key: STAMP_KEY, value: stamp },
      ],
    },
    signal,
  )
  if (committed) return
  // An older version that wrote no identity may have begun the store. Then add the identity.
  const same = { kind: 'value-equals', key: INCARNATION_KEY, value: held } as const
  await store.txn({ guards: [nameless, same], operations: [named] }, signal)
}

/**
 * Deletes everything in E but its events and payloads, if it still has an incarnation below `next`. Its identity goes last, so an interrupted call can be
 * repeated. Several servers may do it at once: none deletes what another has begun after it.
 */
export async function emptyStore(store: Store, next: Incarnation, signal: AbortSignal): Promise<void> {
  const held = await store.get(INCARNATION_KEY, { signal })
  if (held === undefined || decodeIncarnation(held.value) >= next) return
  const guards = [unchanged(INCARNATION_KEY, held)]
  const identity = [STORE_IDENTITY_KEY, INCARNATION_KEY]
  const stays = (key: string): boolean => [...EVENT_PREFIXES, PAYLOAD_PREFIX].some((prefix) => key.startsWith(prefix))
  for (let isEmpty = false, committed = true; committed && !isEmpty;) {
    const { records } = await store.list('', { signal })
    const others = records.flatMap(({ key }) => (identity.includes(key) || stays(key) ? [] : [key]))
    isEmpty = others.length === 0
    const keys = isEmpty ? identity : others.slice(0, TXN_OPERATIONS_MAX)
    ;({ committed } = await store.txn({ guards, operations: keys.map((key) => ({ kind: 'delete', key })) }, signal))
  }
}
