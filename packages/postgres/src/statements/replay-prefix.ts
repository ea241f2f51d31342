// When a transaction turns out to need another region's database, the proxy replays it: it rolls the transaction back, and sends
// its statements there. It may put commands such as `set local meridian.relocated = '...'; ` before the client's text, which
// Meridian's triggers read. Code that analyzes or reports the text uses this file to tell them from the client's own statements.

/**
 * The settings tell the triggers why the transaction runs here. The home is the database that writes the global rows, which
 * belong to no tenant.
 * - `relocated`: it has left its session's database, so its commit fails if it has used an unreplicated table or an advisory
 *   lock.
 * - `visitor`: it was sent to the home. The value names its tenant, whose rows it may not lock unless the home owns them.
 * - `replayed`: it may write global rows outside the home, which get there at the commit. The value may have ids to use again.
 */
const PREFIX = /^(?:set local meridian\.(?:relocated|visitor|replayed) = '\w*'; )+/

/**
 * Returns the SET LOCAL commands that a proxy has put before a text, in order to replay its transaction in another database.
 * Each ends with a semicolon. The result is empty for any other text.
 *
 * @param sql a text, or its shape: the text with `''` in place of each string
 */
export const replayPrefixOf = (sql: string): string => PREFIX.exec(sql)?.[0] ?? ''
