// When a transaction turns out to need another region's database, the proxy replays it: it rolls the transaction back, and sends
// its statements there. It may put commands such as `set local meridian.relocated = '...'; ` before the client's text, which
// Meridian's triggers read. Code that analyzes or reports the text uses this file to tell them from the client's own statements.

/**
 * The settings tell the triggers why the transaction runs here:
 * - `visitor`: it was sent to the home, the database that writes the rows that belong to no tenant. The value names its tenant.
 * - `relocated`: it was sent to any other database than that of its session.
 * - `replayed`: it had already written rows that belong to no tenant before it was replayed.
 */
const PREFIX = /^(?:set local meridian\.(?:relocated|visitor|replayed) = '\w*'; )+/

/**
 * Returns the SET LOCAL commands that a proxy has put before a text, in order to replay its transaction in another database.
 * Each ends with a semicolon. The result is empty for any other text.
 *
 * @param sql a text, or its shape: the text with `''` in place of each string
 * @internal
 */
export const replayPrefixOf = (sql: string): string => PREFIX.exec(sql)?.[0] ?? ''
