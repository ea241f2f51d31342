// Two databases compare rows without sending them: each sums the digests of its rows by hash bucket, so the order of rows does
// not matter. Only the rows of unequal buckets need a closer look.

/** SQL for the digest of a row, as a number that can be summed. @param md5 SQL for the MD5 of the row's text */
export const digestSql = (md5: string): string => `('x' || left(${md5}, 16))::bit(64)::bigint`

/** The sum of digests in each bucket that has rows. */
type Buckets = ReadonlyMap<number, { readonly digest: string }>

export const differingBuckets = (a: Buckets, b: Buckets): number[] =>
  [...new Set([...a.keys(), ...b.keys()])].filter((bucket) => a.get(bucket)?.digest !== b.get(bucket)?.digest)
