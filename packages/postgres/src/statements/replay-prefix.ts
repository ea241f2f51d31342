const PREFIX = /^(?:set local meridian\.(?:relocated|visitor|replayed) = '\w*'; )+/

/**
 * Returns the SET LOCAL commands that a proxy has put before a text, in order to replay its transaction in another database.
 * Each ends with a semicolon. The result is empty for any other text.
 *
 * @param sql a text, or its shape, in which each string is empty
 * @internal
 */
export const replayPrefixOf = (sql: string): string => PREFIX.exec(sql)?.[0] ?? ''
