// A database accepts writes only until the end of a lease, a time in milliseconds that an unlogged sequence holds. An
// endless lease needs no renewal, but must not survive a restart or a restore. So the sequence holds a tag instead of a
// time.

/** The end that is reported for an endless lease: the year 9999. */
export const ENDLESS_MS = Date.UTC(9999, 0)

/**
 * SQL for the value that stands for an endless lease: a hash of this database and this start of the server. Anywhere else it
 * reads as a time long past. That matters because unlogged sequences survive a clean restart and a dump, and a backup may
 * predate the move of its tenants to another database. The sequence `meridian.openings` serves only as a fingerprint: a
 * restored dump normally gives it another file path. The mask of 39 bits keeps the tag below a time in 1987, and `| 2` keeps it
 * from being 0 or 1, so that a lease that was ended with such a value never reads as endless.
 */
export const ENDLESS_TAG = `(hashtextextended(pg_relation_filepath('meridian.openings'),
    (date_part('epoch', pg_postmaster_start_time()) * 1000)::bigint) & ${2 ** 39 - 1} | 2)`

/** Makes the values of the lease sequences count, until the server is started again. */
export const NOTE_START = `select setval('meridian.leased_in', ${ENDLESS_TAG})`

/**
 * SQL for the ends of leases, with {@link ENDLESS_MS} in place of the tag. Those from before a restart are NULL, as after a crash.
 * Otherwise a copy of the disk would take writes, and a server could take some in a run that no agent has seen.
 * The name of the sequence is text, so that no function depends on it, and `REPAIR_SEQUENCES` can drop it.
 *
 * @param stored SQL for an array of the values of lease sequences
 * @param length that of the array
 */
export const endsSql = (stored: string, length = 1): string =>
  `case when pg_sequence_last_value('meridian.leased_in'::text::regclass) <> ${ENDLESS_TAG} then array_fill(null::bigint, array[${length}])
    else array_replace(${stored}, ${ENDLESS_TAG}, ${ENDLESS_MS}) end`
