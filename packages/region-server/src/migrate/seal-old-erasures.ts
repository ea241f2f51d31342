import { ERASED_PREFIX, ERASURES_PER_CALL } from '@meridian/global'
import type { Clock, DutyReport } from '@meridian/loop'
import type { StoreRecord } from '@meridian/store'
import { unchanged } from '@meridian/store'
import { isMeridianError } from '@meridian/topology'
import { madeSeal, sealing, TENANT_RESTORE_PREFIX } from '../tenants/erasure-list.ts'
import type { ErasureParts } from '../tenants/erasure-list.ts'
import { isSealed } from '../tenants/erasure-seal.ts'

const AGAIN_AFTER_MS = 5000

/** For the leader of the global tier: removes the names of tenants that earlier releases, or a recovery from a backup, have left. */
export async function sealOldErasures(
  { globalStore: store, clock }: ErasureParts & { readonly clock: Clock },
  signal: AbortSignal,
  report: DutyReport,
): Promise<void> {
  const old = async (prefix: string): Promise<StoreRecord[]> =>
    (await store.list(prefix, { signal })).records.filter(({ key }) => !isSealed(key))
  while (!signal.aborted) {
    try {
      const [restores, erasures] = await Promise.all([old(TENANT_RESTORE_PREFIX), old(ERASED_PREFIX)])
      if (restores.length + erasures.length === 0) return
      for (const { key } of restores)
        await store.txn({ guards: [], operations: [{ kind: 'delete', key }], audited: [] }, signal)
      if (erasures.length === 0) continue
      const seal = await madeSeal(store, signal)
      for (let at = 0; at < erasures.length; at += ERASURES_PER_CALL) {
        const some = erasures.slice(at, at + ERASURES_PER_CALL)
        const guards = some.map((record) => unchanged(record.key, record))
        await store.txn({ guards, operations: some.flatMap((record) => sealing(seal, record)), audited: [] }, signal)
      }
    } catch (error) {
      if (signal.aborted || !isMeridianError(error)) throw error
      // A global tier that does not answer has its own alert.
      if (error.code !== 'UNAVAILABLE') report.failed(error)
      await clock.sleep(AGAIN_AFTER_MS, signal)
    }
  }
}
