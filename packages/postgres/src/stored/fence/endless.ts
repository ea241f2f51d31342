/** The end of an endless lease, as the fence tells it: the year 9999. */
export const ENDLESS_MS = Date.UTC(9999, 0)

/**
 * What the sequence of an endless lease holds. It stands for this start of the server and this database, and is a time long
 * past for any other. Unlogged sequences survive a clean restart and a dump, and a backup may be from before its range has left.
 */
export const ENDLESS_TAG = `(hashtextextended(pg_relation_filepath('meridian.openings'),
    (date_part('epoch', pg_postmaster_start_time()) * 1000)::bigint) & ${2 ** 39 - 1} | 2)`

/** @param stored an array of what sequences of leases hold */
export const endsSql = (stored: string): string => `array_replace(${stored}, ${ENDLESS_TAG}, ${ENDLESS_MS})`
