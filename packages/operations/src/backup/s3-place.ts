import { createHash } from 'node:crypto'
import { Readable } from 'node:stream'
import type { S3 } from '@aws-sdk/client-s3'
import { backoffMs, FileTooLargeError } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import { FILE_BYTES_MAX } from './storage.ts'
import type { BackupPlace } from './storage.ts'
import type { S3Account } from './s3-account.ts'
import { isNoSuchKey, s3Failure } from './s3-failure.ts'

/** An attempt ends when no byte moves for this long. A slow one has all the time it needs. */
const STALL_MS_MAX = 30_000
const TRIES_MAX = 6
/** No attempt begins later than this after the first one failed. */
const PATIENCE_MS = 60_000
const BACKOFF = { delayMsMin: 200, delayMsMax: 5_000 }
const CHUNK_BYTES = 64 * 1024

export interface S3PlaceOptions {
  readonly account: S3Account
  readonly bucket: string
  /** Before the names of all files. Empty, or ends with a slash. */
  readonly prefix: string
  readonly clock: Clock
  readonly signal: AbortSignal
  /** An attempt ends when no byte moves for this long, ms. */
  readonly stallMsMax?: number
}

/**
 * Backups in a bucket of S3-compatible storage. A request is repeated for some seconds while the storage is busy or cannot be
 * reached. Its errors are CONFIG_INVALID if the storage refuses a request, and UNAVAILABLE if it does not answer.
 */
export class S3Place implements BackupPlace {
  readonly name: string
  readonly #options: S3PlaceOptions
  #client: Promise<S3> | undefined

  constructor(options: S3PlaceOptions) {
    this.#options = withoutBucketInPath(options)
    this.name = `s3://${options.bucket}/${options.prefix}`.replace(/\/$/, '')
  }

  async put(file: string, content: Uint8Array): Promise<void> {
    // A bucket with object lock demands a checksum. This is the one that all storage knows.
    const ContentMD5 = createHash('md5').update(content).digest('base64')
    await this.#call(async (s3, how) => {
      const { ETag } = await s3.putObject({ ...this.#object(file), Body: content, ContentMD5 }, how)
      if (ETag === undefined) throw this.#notS3('it does not confirm a file')
    })
  }

  async get(file: string, bytesMax: number = FILE_BYTES_MAX): Promise<Buffer | undefined> {
    const content = await this.#call(async (s3, how) => {
      const found = await s3.getObject(this.#object(file), how).catch(unlessAbsent)
      if (found?.Body === undefined) return undefined
      const chunks: Buffer[] = []
      let bytes = 0
      for await (const chunk of found.Body as AsyncIterable<Buffer>) {
        bytes += chunk.length
        if (Math.max(bytes, found.ContentLength ?? 0) > bytesMax)
          return new FileTooLargeError(`${this.name}/${file}`, bytesMax)
        chunks.push(chunk)
      }
      return Buffer.concat(chunks)
    })
    if (content instanceof FileTooLargeError) throw new MeridianError('CONFIG_INVALID', content.message)
    return content
  }

  async list(): Promise<readonly string[]> {
    const { bucket: Bucket, prefix: Prefix } = this.#options
    const names: string[] = []
    for (let next: string | undefined; ;) {
      const request = { Bucket, Prefix, ContinuationToken: next }
      const page = await this.#call((s3, how) => s3.listObjectsV2(request, how))
      if (page.IsTruncated === undefined && page.Name === undefined) throw this.#notS3('it sends no list of files')
      for (const { Key = '' } of page.Contents ?? []) {
        if (!Key.startsWith(Prefix)) throw this.#notS3('it lists other files than were asked for')
        // Consoles show folders by empty objects with such names.
        if (!Key.endsWith('/')) names.push(Key.slice(Prefix.length))
      }
      next = page.NextContinuationToken
      if (next !== undefined && next !== '') continue
      if (page.IsTruncated === true) throw this.#notS3('it sends only a part of the list of files')
      return names
    }
  }

  async delete(file: string): Promise<void> {
    await this.#call((s3, how) => s3.deleteObject(this.#object(file), how).catch(unlessAbsent))
  }

  #object(file: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#options.bucket, Key: this.#options.prefix + file }
  }

  #notS3(why: string): MeridianError {
    return new MeridianError(
      'CONFIG_INVALID',
      `${this.name}: the endpoint does not answer like S3: ${why}. Check AWS_ENDPOINT_URL`,
    )
  }

  /** The SDK does not repeat a download that breaks off, so all attempts are counted here. */
  async #call<T>(attempt: (s3: S3, how: { readonly abortSignal: AbortSignal }) => Promise<T>): Promise<T> {
    const { account, bucket, clock, signal } = this.#options
    const s3 = await (this.#client ??= openClient(this.#options))
    let untilMs: number | undefined
    for (let tries = 1; ; tries += 1) {
      try {
        return await attempt(s3, { abortSignal: signal })
      } catch (error) {
        signal.throwIfAborted()
        const failure = s3Failure(error, { name: this.name, bucket, endpoint: account.endpoint })
        untilMs ??= clock.nowMs() + PATIENCE_MS
        if (failure.code !== 'UNAVAILABLE' || tries === TRIES_MAX || clock.nowMs() > untilMs) throw failure
      }
      await clock.sleep(backoffMs(BACKOFF, tries - 1, Math.random), signal)
    }
  }
}

function unlessAbsent(error: unknown): undefined {
  if (isNoSuchKey(error)) return undefined
  throw error
}

/** With the endpoint `https://HOST/BUCKET`, the address of a file has the bucket twice. So its key begins with the bucket. */
function withoutBucketInPath(options: S3PlaceOptions): S3PlaceOptions {
  const { account, bucket, prefix } = options
  const url = URL.parse(account.endpoint ?? '')
  if (url?.pathname !== `/${bucket}`) return options
  return { ...options, account: { ...account, endpoint: url.origin }, prefix: `${bucket}/${prefix}` }
}

/** Loads the SDK, which is large. */
async function openClient({ account, stallMsMax = STALL_MS_MAX }: S3PlaceOptions): Promise<S3> {
  const sdk = await import('@aws-sdk/client-s3')
  const s3 = new sdk.S3({
    ...account,
    forcePathStyle: true,
    maxAttempts: 1,
    // Not all storage knows the newer checksums, or "Expect: 100-continue".
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
    requestHandler: { connectionTimeout: stallMsMax, socketTimeout: stallMsMax },
  })
  // A socket sees progress when a write ends, so one large write would look stalled. This runs after the content is signed.
  s3.middlewareStack.add(
    (next) => (args) => {
      const request = args.request as { body?: unknown }
      if (request.body instanceof Uint8Array) request.body = Readable.from(chunksOf(request.body))
      return next(args)
    },
    { step: 'deserialize', priority: 'low' },
  )
  return s3
}

function* chunksOf(content: Uint8Array): Generator<Uint8Array, void> {
  for (let at = 0; at < content.length; at += CHUNK_BYTES) yield content.subarray(at, at + CHUNK_BYTES)
}
