import { quoteText } from '../../db/quoting.ts'

// Normalizes the output of functions such as `pg_get_constraintdef`, before Meridian compares the schemas of two regions.
// PostgreSQL does not always print equal definitions alike, so a comparison of the text would raise false alarms. For
// example, `state IN ('a', 'b')` on a varchar column has its casts in other places after a dump and restore.

const NAME = `(?:"[^"]*"|[a-z_][a-z0-9_]*)`

/** SQL for a text without the matches of a regular expression. String constants and its first group stay as they are. */
const without = (text: string, pattern: string): string =>
  `regexp_replace(${text}, ${quoteText(`('[^']*')|${pattern}`)}, ${quoteText('\\1\\2')}, 'g')`

/**
 * SQL for a printed definition without what a dump and restore changes: casts to text, and column aliases. It also
 * drops the storage parameters of an index.
 */
export const withinMajor = (text: string): string =>
  without(text, `::text\\M(?:\\[\\])?| AS ${NAME}| WITH \\((?:fillfactor|deduplicate_items)=[^)]*\\)`)

/**
 * SQL that also removes from the result of {@link withinMajor} what major versions print differently: the qualifiers
 * and quotes of names, parentheses and white space.
 */
export const acrossMajors = (text: string): string => without(without(text, `${NAME}[.]|(${NAME})`), '["()[:space:]]')
