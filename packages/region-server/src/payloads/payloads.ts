import { isPayloadRecord, untilPayloads } from '@meridian/global'
import type { Confinement, GlobalView } from '@meridian/global'
import { withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { PayloadServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, ClientOf } from '@meridian/rpc'
import { VALUE_BYTES_MAX } from '@meridian/store'
import type { Operation, Store, StoreRecord, Txn } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import {
  digestOf,
  isMeridianError,
  MEMBER_PREFIX,
  MeridianError,
  messageOf,
  PAYLOAD_PREFIX,
  referencedDigest,
  referenceTo,
  WEBHOOK_PREFIX,
} from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { anyServer } from '../any-server.ts'

/** Time limit of one call to a region or its store, ms. */
const CALL_MS = 2000
/** A large value takes many round trips to a distant region, so such a call gets more time. */
const callMs = (bytes: number): number => CALL_MS + Math.floor(bytes / 64)
/** A commit that is repeated within this time does not send its values again, ms. */
const SENT_KEPT_MS = 10_000
/** A request waits so long for a value that another region has to send, ms. */
const REQUEST_WAIT_MS = 5000

export interface PayloadSources {
  readonly region: RegionId
  readonly regionStore: Store
  readonly regionMirror: Pick<Mirror, 'get' | 'waitFor'>
  readonly globalView: Pick<GlobalView, 'regions' | 'unreadable'>
  readonly confinement: Pick<Confinement, 'has'>
  readonly pool: ChannelPool
  readonly clock: Clock
}

const isSecret = (key: string): boolean => key.startsWith(WEBHOOK_PREFIX)

/**
 * The values that the regions keep for the global tier, by their digests.
 *
 * A digest whose value only a lost region had would name nothing. So two regions store a value before its digest is committed, and
 * the others copy it afterwards. While no second region answers, the global tier gets the value itself, unless that is secret.
 */
export class Payloads {
  readonly #sources: PayloadSources
  readonly #sent = new Map<string, { readonly atMs: number; readonly isKept: boolean }>()

  constructor(sources: PayloadSources) {
    this.#sources = sources
  }

  /** Whether the global tier should have only the digest of this record. A cluster of one region moves only its secrets. */
  wantsDigest({ key, value }: Pick<StoreRecord, 'key' | 'value'>): boolean {
    const { confinement, region } = this.#sources
    if (!isPayloadRecord(key) || referencedDigest(value) !== undefined) return false
    if (confinement.has(region)) return false
    return isSecret(key) || this.#others().length > 0
  }

  /**
   * The transaction with digests in place of the values that the regions now have. Its audit record still describes the values.
   *
   * @throws MeridianError UNAVAILABLE if a secret cannot be stored in two regions
   */
  async withDigests(txn: Txn, signal: AbortSignal): Promise<Txn> {
    const replaced = async (operation: Operation): Promise<Operation> => {
      if (operation.kind !== 'put' || !this.wantsDigest(operation)) return operation
      if (await this.spread(operation.value, signal)) return { ...operation, value: referenceTo(operation.value) }
      if (!isSecret(operation.key)) return operation
      throw new MeridianError(
        'UNAVAILABLE',
        'the secret of a webhook is stored in this region and in another one, and one of them does not answer. ' +
          'Try again when it does; see: meridian region list',
      )
    }
    const operations = await Promise.all(txn.operations.map(replaced))
    return { ...txn, operations, audited: txn.audited ?? txn.operations }
  }

  /** Sends a value to all regions. @returns whether this region has stored it, and another one if the cluster has any */
  async spread(value: Uint8Array, signal: AbortSignal): Promise<boolean> {
    const { clock } = this.#sources
    for (const [digest, { atMs }] of this.#sent) if (clock.nowMs() - atMs > SENT_KEPT_MS) this.#sent.delete(digest)
    const digest = digestOf(value)
    const earlier = this.#sent.get(digest)
    if (earlier !== undefined) return earlier.isKept
    const [request, call] = [{ value: Buffer.from(value) }, { timeoutMs: callMs(value.length), signal }]
    const copies = this.#others().map((region) => this.#ask(region, (client) => client.putPayload(request, call)))
    // This region comes second. Otherwise each attempt during a long outage would add the value to the history of its etcd.
    const elsewhere = copies.length > 0 ? Promise.any(copies) : Promise.resolve()
    const [stored] = await Promise.allSettled([elsewhere.then(() => this.keep(value, signal))])
    signal.throwIfAborted()
    const isKept = stored.status === 'fulfilled'
    this.#sent.set(digest, { atMs: clock.nowMs(), isKept })
    return isKept
  }

  /** Stores a value in this region. It writes one that is there again, so that it is not deleted as unused just now. */
  keep(value: Uint8Array, signal: AbortSignal): Promise<void> {
    const { regionStore, regionMirror } = this.#sources
    const operations = [{ kind: 'put', key: PAYLOAD_PREFIX + digestOf(value), value } as const]
    const write = async (limit: AbortSignal): Promise<void> =>
      regionMirror.waitFor((await regionStore.txn({ guards: [], operations }, limit)).revision, limit)
    return this.#inTime(write, signal)
  }

  /** Reads the store of this region. */
  async held(digest: string, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const read = (limit: AbortSignal) => this.#sources.regionStore.get(PAYLOAD_PREFIX + digest, { signal: limit })
    return (await this.#inTime(read, signal))?.value
  }

  /**
   * The value of a record of the global tier, from any region.
   *
   * @returns undefined only if every region has answered that it lacks the value
   * @throws MeridianError UNAVAILABLE
   */
  async find({ key, value }: StoreRecord, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { regionMirror, globalView } = this.#sources
    const digest = isPayloadRecord(key) ? referencedDigest(value) : undefined
    const near = digest === undefined ? value : regionMirror.get(PAYLOAD_PREFIX + digest)?.value
    if (digest === undefined || near !== undefined) return near
    const call = { timeoutMs: callMs(VALUE_BYTES_MAX), signal }
    const elsewhere = this.#others().map(
      async (region) => (await this.#ask(region, (client) => client.getPayload({ digest }, call))).value,
    )
    const answers = [this.held(digest, signal), ...elsewhere]
    const matching = answers.map(async (answer) => {
      const found = await answer
      if (found !== undefined && digestOf(found) === digest) return found
      throw new Error('this region lacks the value')
    })
    const found = await Promise.any(matching).catch(() => undefined)
    if (found !== undefined) return found
    signal.throwIfAborted()
    const isAnswered = (await Promise.allSettled(answers)).every(({ status }) => status === 'fulfilled')
    if (isAnswered && !globalView.unreadable.keys().some((each) => each.startsWith(MEMBER_PREFIX))) return undefined
    throw valueUnavailable(key)
  }

  async #inTime<T>(call: (limit: AbortSignal) => Promise<T>, signal: AbortSignal): Promise<T> {
    try {
      return await withTimeLimit(this.#sources.clock, CALL_MS, call, signal)
    } catch (cause) {
      if (signal.aborted || isMeridianError(cause)) throw cause
      throw new MeridianError('UNAVAILABLE', `the store of ${this.#sources.region}: ${messageOf(cause)}`, { cause })
    }
  }

  #ask<Answer>(
    region: RegionId,
    call: (client: ClientOf<typeof PayloadServiceDefinition>) => Promise<Answer>,
  ): Promise<Answer> {
    const { globalView, pool } = this.#sources
    return anyServer(region, globalView.regions.get(region)?.servers ?? [], (address) =>
      call(clientOf(PayloadServiceDefinition, pool.channel(address))),
    )
  }

  #others(): RegionId[] {
    const { globalView, region: own } = this.#sources
    return [...globalView.regions.values()].flatMap(({ region, servers }) =>
      region !== own && servers.length > 0 ? region : [],
    )
  }
}

export const valueUnavailable = (key: string): MeridianError =>
  new MeridianError(
    'UNAVAILABLE',
    `this region lacks the value of ${key}, and no other has sent it yet. Try again; see: meridian region list`,
  )

/**
 * For a request that needs the present values of the records under the prefixes. It gives up before its caller does, who would
 * not learn the cause.
 *
 * @throws MeridianError UNAVAILABLE
 */
export async function awaitPresentValues(
  { globalView, clock }: { readonly globalView: Pick<GlobalView, 'subscribe' | 'payloads'>; readonly clock: Clock },
  prefixes: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  try {
    await withTimeLimit(clock, REQUEST_WAIT_MS, (limit) => untilPayloads(globalView, prefixes, limit), signal)
  } catch {
    signal.throwIfAborted()
    const [key] = prefixes.flatMap((prefix) => globalView.payloads.outdated(prefix) ?? [])
    if (key !== undefined) throw valueUnavailable(key)
  }
}

/** For a list of the records under the prefixes, which must leave none out. @throws MeridianError UNAVAILABLE */
export function checkNoneMissing({ payloads }: Pick<GlobalView, 'payloads'>, ...prefixes: readonly string[]): void {
  const [key] = prefixes.flatMap((prefix) => payloads.missing(prefix) ?? [])
  if (key !== undefined) throw valueUnavailable(key)
}
