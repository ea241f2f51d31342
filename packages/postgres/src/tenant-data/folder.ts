import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, readdir, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { readFileUpTo } from '@meridian/loop'
import { MeridianError, messageOf } from '@meridian/topology'
import { z } from 'zod'

// The format of a tenant's export: a CSV file for each table, and `manifest.json`. The manifest is written last, so an
// interrupted export has none. It has the SHA-256 checksum of each file, and of its own contents.

const MANIFEST = 'manifest.json'
/** That is enough for about 150,000 columns in all tables. */
const MANIFEST_BYTES_MAX = 16 * 1024 * 1024
export const CSV = '(format csv, header)'

const manifestContents = z.object({
  format: z.literal(1),
  keyspace: z.string(),
  tenant: z.string(),
  exportedAt: z.string(),
  /** False if the source had only a standby's or a former owner's copy, which may lack the last writes. */
  fromOwner: z.boolean(),
  tables: z.array(
    z.object({
      name: z.string(),
      tenantColumn: z.string(),
      columns: z.array(z.object({ name: z.string(), type: z.string() })),
      file: z.string().regex(/^[\w.-]+\.csv$/),
      rows: z.number(),
      bytes: z.number(),
      sha256: z.string(),
      isDirectory: z.literal(true).optional(),
    }),
  ),
  /** The last value of each sequence. */
  sequences: z.record(z.string(), z.string().regex(/^-?\d+$/)),
})

type Contents = z.infer<typeof manifestContents>
export type Manifest = Contents & { readonly checksum: string }
export type OnProgress = (text: string) => void

const checksumOf = (contents: Contents): string =>
  createHash('sha256')
    .update(JSON.stringify(manifestContents.parse(contents)))
    .digest('hex')

/** Creates a folder that only its owner can read. @throws MeridianError INVALID_ARGUMENT if it has files */
export async function createFolder(folder: string): Promise<void> {
  try {
    await mkdir(folder, { recursive: true, mode: 0o700 })
    if ((await readdir(folder)).length > 0) throw new Error('it is not empty')
  } catch (error) {
    throw new MeridianError('INVALID_ARGUMENT', `cannot export to ${folder}: ${messageOf(error)}. Name a new folder`)
  }
}

/** The options with which the files of an export are written. */
export const PRIVATE_FILE = { mode: 0o600, flush: true } as const

export async function writeManifest(folder: string, contents: Contents): Promise<Manifest> {
  const manifest = { ...contents, checksum: checksumOf(contents) }
  const indented = `${JSON.stringify(manifest, undefined, 2)}\n`
  if (Buffer.byteLength(indented) > MANIFEST_BYTES_MAX)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `the tenant tables have too many columns for an export: ${MANIFEST} would be larger than 16 MiB. Delete ${folder}, and use pg_dump`,
    )
  await writeFile(join(folder, MANIFEST), indented, PRIVATE_FILE)
  return manifest
}

/** Reads the manifest, and verifies all checksums. @throws MeridianError INVALID_ARGUMENT */
export async function readExport(folder: string, onProgress: OnProgress): Promise<Manifest> {
  await readdir(folder).catch((error: unknown) => {
    throw new MeridianError('INVALID_ARGUMENT', `${messageOf(error)}. Name the folder that tenant export has written`)
  })
  try {
    const json: unknown = JSON.parse(String(await readFileUpTo(join(folder, MANIFEST), MANIFEST_BYTES_MAX)))
    const { data: manifest } = manifestContents.extend({ checksum: z.string() }).safeParse(json)
    if (manifest === undefined) throw new Error(`${MANIFEST} has an unknown format`)
    if (checksumOf(manifest) !== manifest.checksum) throw new Error(`${MANIFEST} does not match its checksum`)
    for (const { file, sha256 } of manifest.tables) {
      // A device or a pipe might never end.
      if (!(await stat(join(folder, file))).isFile()) throw new Error(`${file} is not a regular file`)
      const meter = new Meter(`checking ${file}`, onProgress)
      for await (const chunk of createReadStream(join(folder, file))) meter.add(chunk as Buffer)
      if (meter.sha256() !== sha256) throw new Error(`${file} does not match its checksum`)
    }
    return manifest
  } catch (error) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `the export in ${folder} is damaged or incomplete: ${messageOf(error)}. Export the tenant again`,
    )
  }
}

/** Counts and hashes the bytes of a file, and reports each megabyte. */
export class Meter {
  bytes = 0
  readonly #hash = createHash('sha256')
  readonly #report: (megabytes: number) => void

  constructor(label: string, onProgress: OnProgress) {
    this.#report = (megabytes) => onProgress(`${label}: ${megabytes} MB`)
    this.#report(0)
  }

  add(chunk: Buffer): void {
    this.#hash.update(chunk)
    this.bytes += chunk.length
    if (this.bytes % 1e6 < chunk.length) this.#report(Math.floor(this.bytes / 1e6))
  }

  /** A stage of a pipeline. */
  async *pass(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      this.add(chunk)
      yield chunk
    }
  }

  sha256(): string {
    return this.#hash.digest('hex')
  }
}
