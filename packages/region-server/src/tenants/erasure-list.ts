import { ERASURE_SECRET_KEY, erasureCodec } from '@meridian/global'
import { unchanged } from '@meridian/store'
import type { Guard, Operation, Store } from '@meridian/store'
import { MeridianError } from '@meridian/topology'
import { ErasureSeal, isSealed, newErasureSecret, plainKey } from './erasure-seal.ts'
import type { Stored, TenantName } from './erasure-seal.ts'

/** Earlier releases stored the last restore of a tenant here, only for the sake of its audit record. */
export const TENANT_RESTORE_PREFIX = '/tenant-restore/'

export interface ErasureParts {
  readonly globalStore: Store
}

type ErasureRecord = ReturnType<typeof erasureCodec.decode>

const put = (record: Stored): Operation => ({ kind: 'put', ...record })

/** Undefined while no erasure is sealed. */
async function storedSeal(store: Pick<Store, 'get'>, signal: AbortSignal): Promise<ErasureSeal | undefined> {
  const secret = await store.get(ERASURE_SECRET_KEY, { signal })
  return secret && new ErasureSeal(secret.value)
}

/** The first erasure makes the secret. */
export async function madeSeal(store: Store, signal: AbortSignal): Promise<ErasureSeal> {
  for (;;) {
    const seal = await storedSeal(store, signal)
    if (seal !== undefined) return seal
    const operations = [put({ key: ERASURE_SECRET_KEY, value: newErasureSecret() })]
    await store.txn({ guards: [unchanged(ERASURE_SECRET_KEY, undefined)], operations }, signal)
  }
}

/**
 * Erasures in their plain form, in the order of its keys. It leaves out those whose secret every region has lost.
 *
 * @param listed before this call, so that the secret is not older than they are
 */
export async function openedErasures(
  store: Pick<Store, 'get'>,
  listed: readonly Stored[],
  signal: AbortSignal,
): Promise<Stored[]> {
  const seal = listed.some(({ key }) => isSealed(key)) ? await storedSeal(store, signal) : undefined
  const opened = listed.flatMap((record): Stored | Stored[] => {
    if (!isSealed(record.key)) return record
    const value = seal?.open(record.value)
    return value === undefined ? [] : { key: plainKey(erasureCodec.decode(value)), value }
  })
  return opened.toSorted((a, b) => (a.key < b.key ? -1 : 1))
}

/** When a tenant was erased, or 0. */
export async function erasedMsOf(
  { globalStore }: ErasureParts,
  name: TenantName,
  signal: AbortSignal,
): Promise<number> {
  return (await readErasure(globalStore, name, () => storedSeal(globalStore, signal), signal)).erasedMs
}

/** The guards hold while the erasure is unchanged. */
async function readErasure(
  store: Store,
  name: TenantName,
  sealOf: () => Promise<ErasureSeal | undefined>,
  signal: AbortSignal,
): Promise<{ readonly erasedMs: number; readonly guards: readonly Guard[] }> {
  // A record only moves from its plain key to its hash, so reads in this order cannot miss it.
  const plain = await store.get(plainKey(name), { signal })
  const seal = await sealOf()
  const sealed = seal && (await store.get(seal.keyOf(name), { signal }))
  const value = plain?.value ?? (sealed && seal?.open(sealed.value))
  return {
    erasedMs: value === undefined ? 0 : erasureCodec.decode(value).erasedMs,
    guards: [unchanged(plainKey(name), plain), ...(seal === undefined ? [] : [unchanged(seal.keyOf(name), sealed)])],
  }
}

/**
 * Stores erasures of different tenants in one commit.
 *
 * @param decide gets the time of the tenant's present erasure, or 0. Undefined: it stays as it is
 * @returns the erasures that it has stored
 * @throws MeridianError RANGE_BUSY
 */
export async function changeErasures<Name extends TenantName>(
  { globalStore }: ErasureParts,
  names: readonly Name[],
  decide: (name: Name, erasedMs: number) => ErasureRecord | undefined,
  signal: AbortSignal,
): Promise<ErasureRecord[]> {
  if (names.length === 0) return []
  const seal = await madeSeal(globalStore, signal)
  const decided = await Promise.all(
    names.map(async (name) => {
      const { erasedMs, guards } = await readErasure(globalStore, name, () => Promise.resolve(seal), signal)
      const record = decide(name, erasedMs)
      return record === undefined ? [] : [{ record, guards }]
    }),
  )
  const changes = decided.flat()
  if (changes.length === 0) return []
  const plain = changes.map(({ record }) => ({ key: plainKey(record), value: erasureCodec.encode(record) }))
  const txn = {
    guards: changes.flatMap(({ guards }) => guards),
    operations: plain.flatMap((each) => sealing(seal, each)),
    audited: plain.map(put),
  }
  if ((await globalStore.txn(txn, signal)).committed) return changes.map(({ record }) => record)
  throw new MeridianError('RANGE_BUSY', 'another command erases the same tenant. Try again')
}

export const sealing = (seal: ErasureSeal, { key, value }: Stored): Operation[] => [
  { kind: 'delete', key },
  put(seal.seal(value)),
]
