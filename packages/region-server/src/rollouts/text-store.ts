import type { GetTextsRequest } from '@meridian/protocol'
import type { Operation, Store } from '@meridian/store'
import {
  decodeManifest,
  digestOf,
  integer,
  MeridianError,
  RecordCodec,
  sum,
  TEXT_INDEX_PREFIX,
  TEXT_LIMITS,
  TEXT_PREFIX,
  textBatches,
  Versions,
} from '@meridian/topology'

const REGION_BYTES_MAX = 256 * 1024 * 1024
const REGION_TEXTS_MAX = 50_000
/** A text that nothing names may be on its way to a rollout, or a target may still have to take it back. */
export const UNNAMED_KEPT_MS = 7 * 86_400_000
/** Of one transaction. Each text needs two operations. */
const [TXN_TEXTS_MAX, TXN_BYTES_MAX] = [60, 1024 * 1024]
const READS_AT_ONCE = 20

const indexCodec = new RecordCodec<{ bytes: number; wallMs: number }>('text', { bytes: integer(), wallMs: integer() })

export interface TextSources {
  readonly store: Store
  /** One call for each other region. */
  readonly elsewhere: (
    request: GetTextsRequest,
    signal: AbortSignal,
  ) => readonly Promise<{ readonly texts: Buffer[] }>[]
  /** The newest version of each subject, as G has them now. Undefined: some record cannot be read. */
  readonly named: (signal: AbortSignal) => Promise<readonly string[] | undefined>
  readonly wallMs: () => number
}

/** The texts and manifests in the store of a region, by their digests. */
export class TextStore {
  readonly versions = new Versions(async (request, signal) => ({ texts: await this.get(request, signal) }))
  readonly #sources: TextSources

  constructor(sources: TextSources) {
    this.#sources = sources
  }

  /** Storing a text again makes it new. @throws MeridianError STORE_FULL */
  async put(texts: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const fits = async (): Promise<boolean> => {
      const sizes = new Map([...(await this.#index(signal))].map(([digest, { bytes }]) => [digest, bytes]))
      for (const each of texts) sizes.set(digestOf(each), each.length)
      return sizes.size <= REGION_TEXTS_MAX && sum(sizes.values()) <= REGION_BYTES_MAX
    }
    if (!(await fits()) && !(await this.collect(signal).then(fits)))
      throw new MeridianError(
        'STORE_FULL',
        `a region holds at most ${REGION_TEXTS_MAX} texts of versions, with 256 MiB. Those that no subject names go after 7 days`,
      )
    await this.#write(texts, signal)
  }

  /** See `GetTextsRequest`. */
  async get({ digests, ancestors, local }: GetTextsRequest, signal: AbortSignal): Promise<Buffer[]> {
    const found: Buffer[] = []
    const lacking: string[] = []
    let bytes = 0
    const read = async (digest: string) => (await this.#sources.store.get(TEXT_PREFIX + digest, { signal }))?.value
    let ahead: (Uint8Array | undefined)[] = []
    for (const [at, asked] of digests.entries()) {
      if (at % READS_AT_ONCE === 0) ahead = await Promise.all(digests.slice(at, at + READS_AT_ONCE).map(read))
      for (let [digest, left] = [asked, ancestors]; digest !== ''; left -= 1) {
        const text = digest === asked ? ahead[at % READS_AT_ONCE] : await read(digest)
        if (text === undefined) {
          if (digest === asked) lacking.push(digest)
          break
        }
        bytes += text.length
        if (bytes > TEXT_LIMITS.messageBytesMax) return found
        found.push(Buffer.from(text))
        digest = left > 0 ? decodeManifest(text).parent : ''
      }
    }
    if (local || lacking.length === 0) return found
    const answers = this.#sources
      .elsewhere({ digests: lacking, ancestors, local: true }, signal)
      .map(async (answer) => {
        const { texts } = await answer
        if (texts.some((each) => digestOf(each) === lacking[0])) return texts
        throw new Error('it lacks the text')
      })
    return textBatches([...found, ...(await Promise.any(answers).catch(() => []))], Infinity)[0] ?? []
  }

  /** Stores all texts of a version and its ancestors here. @throws MeridianError UNAVAILABLE if one is found nowhere */
  async hold(digest: string, signal: AbortSignal): Promise<void> {
    const index = await this.#index(signal)
    const lacking = [...(await this.#textsOf([digest], signal))].filter((each) => !index.has(each))
    for (let at = 0; at < lacking.length; at += TXN_TEXTS_MAX)
      await this.#write(await this.versions.texts(lacking.slice(at, at + TXN_TEXTS_MAX), signal), signal)
  }

  /** Deletes old texts that no subject names. */
  async collect(signal: AbortSignal): Promise<void> {
    const { store, named, wallMs } = this.#sources
    const old = [...(await this.#index(signal))].filter(([, entry]) => wallMs() - entry.wallMs > UNNAMED_KEPT_MS)
    const newest = old.length === 0 ? undefined : await named(signal)
    if (newest === undefined) return
    const needed = await this.#textsOf(newest, signal)
    const unnamed = old.filter(([digest]) => !needed.has(digest))
    for (let at = 0; at < unnamed.length; at += TXN_TEXTS_MAX) {
      const some = unnamed.slice(at, at + TXN_TEXTS_MAX)
      // One of them may have been stored again since. Then they stay until the next time.
      const guards = some.map(
        ([digest, { modRevision }]) =>
          ({ kind: 'mod-revision', key: TEXT_INDEX_PREFIX + digest, equals: modRevision }) as const,
      )
      const operations = some.flatMap(([digest]) =>
        [TEXT_PREFIX, TEXT_INDEX_PREFIX].map((prefix): Operation => ({ kind: 'delete', key: prefix + digest })),
      )
      await store.txn({ guards, operations }, signal)
    }
  }

  async #textsOf(digests: readonly string[], signal: AbortSignal): Promise<Set<string>> {
    const all = new Set<string>()
    for (const newest of digests)
      for (const { digest, texts } of await this.versions.history(newest, 0, signal))
        for (const each of [...Object.values(texts), digest]) all.add(each)
    return all
  }

  async #index(signal: AbortSignal) {
    const { records } = await this.#sources.store.list(TEXT_INDEX_PREFIX, { signal })
    return new Map(
      records.map(({ key, value, modRevision }) => [
        key.slice(TEXT_INDEX_PREFIX.length),
        { ...indexCodec.decode(value), modRevision },
      ]),
    )
  }

  async #write(texts: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const { store, wallMs } = this.#sources
    const distinct = new Map(texts.map((each) => [digestOf(each), each]))
    for (const batch of textBatches(distinct.values(), TXN_TEXTS_MAX, TXN_BYTES_MAX)) {
      const operations = batch.flatMap((value): Operation[] => {
        const digest = digestOf(value)
        const entry = indexCodec.encode({ bytes: value.length, wallMs: Math.round(wallMs()) })
        return [
          { kind: 'put', key: TEXT_PREFIX + digest, value },
          { kind: 'put', key: TEXT_INDEX_PREFIX + digest, value: entry },
        ]
      })
      await store.txn({ guards: [], operations }, signal)
    }
  }
}
