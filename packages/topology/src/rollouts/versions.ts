import { MeridianError } from '../errors.ts'
import { decodeManifest, digestOf, NO_VERSION, TEXT_LIMITS } from './manifest.ts'
import type { Manifest, Version } from './manifest.ts'

/** One call of `TextService.GetTexts`. */
export type FetchTexts = (
  request: { readonly digests: string[]; readonly ancestors: number; readonly local: false },
  signal: AbortSignal,
) => Promise<{ readonly texts: readonly Uint8Array[] }>

export type StoredVersion = Manifest & Version

const CACHE_BYTES_MAX = 16 * 1024 * 1024

/** Reads versions and their texts by digest. It checks each digest, and keeps the newest 16 MiB. */
export class Versions {
  readonly #fetch: FetchTexts
  readonly #cache = new Map<string, Buffer>()
  #bytes = 0

  constructor(fetch: FetchTexts) {
    this.#fetch = fetch
  }

  /** @throws MeridianError UNAVAILABLE, with the detail `digest`, if no region that answers has it */
  async text(digest: string, signal: AbortSignal, ancestors = 0): Promise<Buffer> {
    if (!this.#cache.has(digest)) await this.#load([digest], ancestors, signal)
    const found = this.#cache.get(digest)
    if (found !== undefined) return found
    throw new MeridianError('UNAVAILABLE', `no region that answers has the text ${digest}`, { details: { digest } })
  }

  /** In the order of `digests`, with few calls. */
  async texts(digests: readonly string[], signal: AbortSignal): Promise<Buffer[]> {
    const found: Buffer[] = []
    for (const [at, digest] of digests.entries()) {
      if (!this.#cache.has(digest)) {
        const lacking = digests.slice(at, at + TEXT_LIMITS.getMax).filter((each) => !this.#cache.has(each))
        await this.#load(lacking, 0, signal)
      }
      found.push(await this.text(digest, signal))
    }
    return found
  }

  async version(digest: string, signal: AbortSignal, ancestors = 0): Promise<StoredVersion> {
    return { ...decodeManifest(await this.text(digest, signal, ancestors)), digest }
  }

  /**
   * The versions above the number `above`, up to that of `digest`, oldest first.
   *
   * @throws MeridianError INVALID_ARGUMENT if a parent does not fit its child
   */
  async history(digest: string, above: number, signal: AbortSignal): Promise<StoredVersion[]> {
    const found: StoredVersion[] = []
    for (let at = digest; at !== '';) {
      const child = found.at(-1)
      const ancestors = child === undefined ? 0 : Math.min(TEXT_LIMITS.getMax, child.number - above - 2)
      const version = await this.version(at, signal, ancestors)
      if (child !== undefined && (version.number !== child.number - 1 || version.subject !== child.subject))
        throw new MeridianError(
          'INVALID_ARGUMENT',
          `the parent of version ${child.number} is not the version before it`,
        )
      if (version.number > above) found.push(version)
      at = version.number > above + 1 ? version.parent : ''
    }
    return found.toReversed()
  }

  /** The way from one version to another: what to take back, newest first, and then what to apply, oldest first. */
  async path(
    from: Pick<Version, 'number' | 'digest'>,
    to: Pick<Version, 'number' | 'digest'>,
    signal: AbortSignal,
  ): Promise<{ readonly undo: StoredVersion[]; readonly apply: StoredVersion[] }> {
    const undo: StoredVersion[] = []
    const apply = await this.history(to.digest, from.number, signal)
    const parentOf = ({ number, parent }: Manifest) => ({ ...NO_VERSION, number: number - 1, digest: parent })
    let [have, want] = [from, apply[0] === undefined ? to : parentOf(apply[0])]
    while (have.digest !== want.digest) {
      if (have.number >= want.number) {
        const version = await this.version(have.digest, signal)
        undo.push(version)
        have = parentOf(version)
      } else {
        const version = await this.version(want.digest, signal)
        apply.unshift(version)
        want = parentOf(version)
      }
    }
    return { undo, apply }
  }

  async #load(digests: string[], ancestors: number, signal: AbortSignal): Promise<void> {
    const { texts } = await this.#fetch({ digests, ancestors, local: false }, signal)
    for (const each of texts) {
      const digest = digestOf(each)
      if (this.#cache.has(digest)) continue
      this.#cache.set(digest, Buffer.from(each))
      this.#bytes += each.length
    }
    for (const [digest, { length }] of this.#cache) {
      if (this.#bytes <= CACHE_BYTES_MAX) break
      this.#cache.delete(digest)
      this.#bytes -= length
    }
  }
}
