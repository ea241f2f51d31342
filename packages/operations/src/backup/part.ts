import { createHash } from 'node:crypto'
import type { MessageType } from '@meridian/rpc'
import { isMeridianError, MeridianError } from '@meridian/topology'
import { FileCipher, SALT_BYTES } from './file-cipher.ts'
import type { BackupPlace } from './storage.ts'

/** A file of a backup. An unchanged one is in the folder of the earlier backup that wrote it. */
export interface Piece {
  readonly file: string
  readonly bytes: number
  readonly sha256: string
}

/** Messages of one type: the records of a tier, or the data of a range. Cut into files, so that a failed upload is short. */
export interface Part {
  readonly name: string
  readonly pieces: Piece[]
}

export const bytesOf = ({ pieces }: Part): number => pieces.reduce((sum, { bytes }) => sum + bytes, 0)

/** One backup and what is needed to read it. */
export interface BackupFiles {
  readonly place: BackupPlace
  /** Name of the backup, and of its folder. */
  readonly id: string
  /** Content of the key file. Undefined: the files are not encrypted. */
  readonly secret: Uint8Array | undefined
}

/** A file is written as soon as it has this size. */
const PIECE_BYTES = 8 * 1024 * 1024
/** Bytes before each message: its length, big endian. */
const LENGTH_BYTES = 4

/** Writes a part of a backup: protobuf messages of one type, each after its length. If it is encrypted, the salt comes first. */
export class PartWriter<T> {
  readonly #files: BackupFiles
  readonly #name: string
  readonly #type: MessageType<T>
  readonly #earlier: ReadonlyMap<string, Piece>
  readonly #onDamage: (problem: string) => void
  readonly #cipher: FileCipher | undefined
  readonly #pieces: Piece[] = []
  #waiting: Uint8Array[] = []
  #bytes = 0

  /**
   * @param earlier files of earlier backups by checksum: the same content is not written again, if that file is intact
   * @param onDamage is told of each one that is not
   */
  constructor(
    files: BackupFiles,
    name: string,
    type: MessageType<T>,
    earlier: ReadonlyMap<string, Piece>,
    onDamage: (problem: string) => void = () => {},
  ) {
    this.#onDamage = onDamage
    this.#files = files
    this.#name = name
    this.#type = type
    this.#earlier = earlier
    this.#cipher = files.secret === undefined ? undefined : new FileCipher(files.secret, name)
    if (this.#cipher !== undefined) this.#add(this.#cipher.salt)
  }

  async write(message: T): Promise<void> {
    const plain = this.#type.encode(message).finish()
    const body = this.#cipher?.seal(plain) ?? plain
    const length = Buffer.alloc(LENGTH_BYTES)
    length.writeUInt32BE(body.length)
    this.#add(length)
    this.#add(body)
    if (this.#bytes >= PIECE_BYTES) await this.#put()
  }

  /** Resolves when everything is stored. */
  async end(): Promise<Part> {
    if (this.#bytes > 0) await this.#put()
    return { name: this.#name, pieces: this.#pieces }
  }

  #add(bytes: Uint8Array): void {
    this.#waiting.push(bytes)
    this.#bytes += bytes.length
  }

  async #put(): Promise<void> {
    const content = Buffer.concat(this.#waiting)
    this.#waiting = []
    this.#bytes = 0
    const sha256 = createHash('sha256').update(content).digest('hex')
    const { place, id } = this.#files
    const piece = { file: `${id}/${this.#name}.${this.#pieces.length}`, bytes: content.length, sha256 }
    const same = this.#earlier.get(sha256)
    const damage = same === undefined ? undefined : await damageOf(place, same)
    if (damage !== undefined) this.#onDamage(damage)
    const shared = damage === undefined ? same : undefined
    if (shared === undefined) await place.put(piece.file, content)
    this.#pieces.push(shared ?? piece)
  }
}

/**
 * The messages of a part. Keeps one file in memory.
 *
 * @throws MeridianError CONFIG_INVALID if a file is missing, unreadable or damaged (its name is in `details.damaged`), or if it was encrypted
 *   with another key
 */
export async function* readPart<T>(
  { place, secret }: BackupFiles,
  { name, pieces }: Part,
  type: MessageType<T>,
): AsyncGenerator<T, void> {
  let cipher: FileCipher | undefined
  for (const piece of pieces) {
    let rest = await contentOf(place, piece)
    if (secret !== undefined && cipher === undefined) {
      cipher = new FileCipher(secret, name, rest.subarray(0, SALT_BYTES))
      rest = rest.subarray(SALT_BYTES)
    }
    while (rest.length > 0) {
      const end = LENGTH_BYTES + rest.readUInt32BE()
      const body = rest.subarray(LENGTH_BYTES, end)
      yield type.decode(cipher === undefined ? body : opened(cipher, body, `${place.name}/${piece.file}`))
      rest = rest.subarray(end)
    }
  }
}

/** Reads a file. @returns what is wrong with it; undefined if it is intact */
export async function damageOf(place: BackupPlace, piece: Piece): Promise<string | undefined> {
  try {
    await contentOf(place, piece)
    return undefined
  } catch (error) {
    if (isMeridianError(error, 'CONFIG_INVALID')) return error.message
    throw error
  }
}

async function contentOf(place: BackupPlace, { file, bytes, sha256 }: Piece): Promise<Buffer> {
  const content = await place.get(file, Math.max(bytes, 2 * PIECE_BYTES)).catch((cause: unknown) => {
    if (!isMeridianError(cause, 'CONFIG_INVALID')) throw cause
    throw new MeridianError('CONFIG_INVALID', cause.message, { details: { ...cause.details, damaged: file }, cause })
  })
  const isSame = content?.length === bytes && createHash('sha256').update(content).digest('hex') === sha256
  if (content !== undefined && isSame) return content
  const what = content === undefined ? 'missing' : 'damaged'
  throw new MeridianError('CONFIG_INVALID', `${place.name}/${file} is ${what}`, { details: { damaged: file } })
}

function opened(cipher: FileCipher, body: Uint8Array, path: string): Uint8Array {
  try {
    return cipher.open(body)
  } catch (cause) {
    throw new MeridianError('CONFIG_INVALID', `${path} was encrypted with another key`, { cause })
  }
}
