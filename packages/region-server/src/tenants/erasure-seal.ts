import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto'
import { ERASED_PREFIX, erasureCodec } from '@meridian/global'
import type { Erasure } from '@meridian/protocol'
import type { StoreRecord } from '@meridian/store'
import { keyspaceName, RecordCodec, text } from '@meridian/topology'

export type TenantName = Pick<Erasure, 'keyspace' | 'tenant'>
export type Stored = Pick<StoreRecord, 'key' | 'value'>

const HASHED = 'hmac-'
const CIPHER = 'aes-256-gcm'
const [SECRET_BYTES, NONCE_BYTES, TAG_BYTES] = [32, 12, 16]

/** The audit log leaves out the value of a field with this name. */
const secretCodec = new RecordCodec<{ readonly secret: string }>('secret of the erasures', { secret: text() })

export const newErasureSecret = (): Uint8Array =>
  secretCodec.encode({ secret: randomBytes(SECRET_BYTES).toString('base64') })

export const erasuresPrefix = (keyspace: string): string => `${ERASED_PREFIX}${keyspaceName(keyspace)}/`

/** The key of an erasure in backups and in the audit log, and until `sealOldErasures` has replaced it. */
export const plainKey = ({ keyspace, tenant }: TenantName): string =>
  erasuresPrefix(keyspace) + Buffer.from(tenant).toString('hex')

export const isSealed = (key: string): boolean => key.startsWith(HASHED, key.lastIndexOf('/') + 1)

/**
 * Hides the tenant of an erasure from whoever lacks the secret. The key is a keyed hash, because a plain hash of an id can be
 * reversed by trying all ids.
 *
 * The value is encrypted, not dropped, because `postgres rejoin` needs the names: see docs/internals/records.md.
 */
export class ErasureSeal {
  readonly #hashKey: Buffer
  readonly #cipherKey: Buffer

  constructor(secretRecord: Uint8Array) {
    const secret = Buffer.from(secretCodec.decode(secretRecord).secret, 'base64')
    this.#hashKey = createHmac('sha256', secret).update('hash').digest()
    this.#cipherKey = createHmac('sha256', secret).update('cipher').digest()
  }

  keyOf(name: TenantName): string {
    return (
      erasuresPrefix(name.keyspace) + HASHED + createHmac('sha256', this.#hashKey).update(plainKey(name)).digest('hex')
    )
  }

  /** @param plain an encoded erasure */
  seal(plain: Uint8Array): Stored {
    const nonce = randomBytes(NONCE_BYTES)
    const cipher = createCipheriv(CIPHER, this.#cipherKey, nonce)
    const value = Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()])
    return { key: this.keyOf(erasureCodec.decode(plain)), value }
  }

  /** The encoded erasure. Undefined if another secret has sealed it. */
  open(sealed: Uint8Array): Uint8Array | undefined {
    try {
      const decipher = createDecipheriv(CIPHER, this.#cipherKey, sealed.subarray(0, NONCE_BYTES))
      decipher.setAuthTag(sealed.subarray(-TAG_BYTES))
      return Buffer.concat([decipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()])
    } catch {
      return undefined
    }
  }
}
