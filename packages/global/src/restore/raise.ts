import { TXN_OPERATIONS_MAX } from '@meridian/store'
import type { Operation, Store } from '@meridian/store'
import {
  decodeRange,
  decodeRegionStore,
  encodeRange,
  encodeRegionStore,
  EVACUATION_PREFIX,
  generation,
  JOURNAL_PREFIX,
  NEXT_RANGE_ID_KEY,
  RANGE_PREFIX,
  rangeIsOpen,
  REGION_STORE_PREFIX,
} from '@meridian/topology'
import type { Generation } from '@meridian/topology'
import { READERS_PREFIX } from '../readers/reader-record.ts'

/** More than the changes that the lost voters can have committed and this copy of G lacks. */
const JUMP = 2n ** 20n

/**
 * Makes an older copy of G usable, before any region sees it. Every generation rises above those that the lost part of its history
 * may have given out. So regions write their pages anew, from the shards that they have, and no earlier token is valid.
 *
 * Transfers and evacuations that ran are forgotten, and so are the lists of readers, which may name one that was dropped since.
 * Call it once: each call raises everything again.
 */
export async function raiseGenerations(store: Store, signal: AbortSignal): Promise<void> {
  const raised = (value: Generation): Generation => generation(value + JUMP)
  const { records } = await store.list('', { signal })
  const operations = records.flatMap(({ key, value }): Operation[] => {
    if ([JOURNAL_PREFIX, EVACUATION_PREFIX, READERS_PREFIX].some((prefix) => key.startsWith(prefix)))
      return [{ kind: 'delete', key }]
    if (key.startsWith(RANGE_PREFIX)) {
      const range = decodeRange(value)
      const status = rangeIsOpen(range) ? 'active' : 'vacant'
      return [{ kind: 'put', key, value: encodeRange({ ...range, status, generation: raised(range.generation) }) }]
    }
    if (key.startsWith(REGION_STORE_PREFIX)) {
      const known = decodeRegionStore(value)
      const lost = new Map([...known.lost].map(([range, held]) => [range, raised(held)]))
      return [{ kind: 'put', key, value: encodeRegionStore({ ...known, lost }) }]
    }
    if (key !== NEXT_RANGE_ID_KEY) return []
    return [{ kind: 'put', key, value: Buffer.from(String(BigInt(Buffer.from(value).toString()) + JUMP)) }]
  })
  // Nobody else uses the store, so the order of these transactions does not matter.
  for (let at = 0; at < operations.length; at += TXN_OPERATIONS_MAX)
    await store.txn({ guards: [], operations: operations.slice(at, at + TXN_OPERATIONS_MAX) }, signal)
}
