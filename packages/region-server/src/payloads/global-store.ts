import { isPayloadRecord } from '@meridian/global'
import type { ReadOptions, StoreRecord, Txn, TxnOutcome } from '@meridian/store'
import { ProvenStore } from '../start/proven-store.ts'
import { valueUnavailable } from './payloads.ts'
import type { Payloads } from './payloads.ts'

/**
 * The global tier, with the payloads in the regions. `txn` and `get` take and return values, so no writer can forget to move one.
 * `list` and `watch` return what is stored: they serve the ranges, which must not wait for a region.
 */
export class GlobalStore extends ProvenStore {
  /** Set before the server answers a call or runs a duty. */
  payloads: Payloads | undefined

  override get(key: string, options?: ReadOptions): Promise<StoreRecord | undefined> {
    const stored = super.get(key, options)
    return isPayloadRecord(key) ? stored.then((record) => record && this.resolve(record, options?.signal)) : stored
  }

  /** A listed record with its value. @throws MeridianError UNAVAILABLE */
  async resolve(record: StoreRecord, signal: AbortSignal = new AbortController().signal): Promise<StoreRecord> {
    const value = await this.payloads?.find(record, signal)
    if (value === undefined) throw valueUnavailable(record.key)
    return { ...record, value }
  }

  override txn(txn: Txn, signal?: AbortSignal): Promise<TxnOutcome> {
    const { payloads } = this
    if (payloads === undefined || !txn.operations.some((each) => each.kind === 'put' && payloads.wantsDigest(each)))
      return super.txn(txn, signal)
    return payloads.withDigests(txn, signal ?? new AbortController().signal).then((small) => super.txn(small, signal))
  }
}
