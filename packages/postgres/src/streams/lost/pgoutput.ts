// Parses pgoutput's protocol version 1, with values as text. See "Logical Replication Message Formats" in PostgreSQL's
// manual. Meridian reads slots itself to list the transactions that a failover lost, and to find the row that stalls a
// subscription.

export interface Relation {
  readonly oid: number
  readonly schema: string
  readonly name: string
  readonly columns: readonly { readonly name: string; readonly isKey: boolean }[]
}

/** One value for each column. Undefined stands for a TOAST value that the update did not change. */
export type Tuple = readonly (string | null | undefined)[]

export interface RowMessage {
  readonly kind: 'insert' | 'update' | 'delete'
  readonly oid: number
  /** The key, or with `REPLICA IDENTITY FULL` the whole row. An update that keeps its key may have none. */
  readonly before: { readonly isWhole: boolean; readonly values: Tuple } | undefined
  readonly after: Tuple | undefined
}

export type Message =
  | { readonly kind: 'begin'; readonly commitLsn: number; readonly committedMs: number; readonly xid: number }
  // Follows `begin` if an apply worker has made the transaction. `lsn` is the end of its commit at the source.
  | { readonly kind: 'origin'; readonly lsn: number; readonly name: string }
  | { readonly kind: 'relation'; readonly relation: Relation }
  | RowMessage
  | { readonly kind: 'commit'; readonly commitLsn: number; readonly endLsn: number }
  | { readonly kind: 'other' }

const POSTGRES_EPOCH_MS = Date.UTC(2000, 0, 1)
const ROW_KINDS = { I: 'insert', U: 'update', D: 'delete' } as const

export function parseMessage(bytes: Buffer): Message {
  let at = 0
  /** Advances by `count` bytes, and returns the offset before them. */
  const skip = (count: number): number => (at += count) - count
  const letter = (): string => String.fromCodePoint(bytes.readUInt8(skip(1)))
  const int32 = (): number => bytes.readUInt32BE(skip(4))
  const int64 = (): number => Number(bytes.readBigInt64BE(skip(8)))
  const text = (length: number): string => bytes.toString('utf8', skip(length), at)
  const name = (): string => text(bytes.indexOf(0, at) + 1 - at).slice(0, -1)
  const many = <T>(one: () => T): T[] => Array.from({ length: bytes.readUInt16BE(skip(2)) }, one)
  const tuple = (): Tuple =>
    many(() => {
      const form = letter()
      return form === 't' ? text(int32()) : form === 'n' ? null : undefined
    })

  const type = letter()
  switch (type) {
    case 'B':
      return { kind: 'begin', commitLsn: int64(), committedMs: POSTGRES_EPOCH_MS + int64() / 1000, xid: int32() }
    case 'O':
      return { kind: 'origin', lsn: int64(), name: name() }
    case 'C':
      skip(1) // The flags.
      return { kind: 'commit', commitLsn: int64(), endLsn: int64() }
    case 'R': {
      const head = { oid: int32(), schema: name(), name: name() }
      skip(1) // The replica identity setting.
      const columns = many(() => {
        const column = { isKey: (bytes.readUInt8(skip(1)) & 1) === 1, name: name() }
        skip(8) // The type's oid and modifier.
        return column
      })
      return { kind: 'relation', relation: { ...head, columns } }
    }
    case 'I':
    case 'U':
    case 'D': {
      const [kind, oid, first, values] = [ROW_KINDS[type], int32(), letter(), tuple()]
      // `N` precedes the new row, `O` the whole old row, and `K` the old key.
      if (first === 'N') return { kind, oid, before: undefined, after: values }
      const before = { isWhole: first === 'O', values }
      return { kind, oid, before, after: type === 'U' && letter() === 'N' ? tuple() : undefined }
    }
    default:
      return { kind: 'other' }
  }
}
