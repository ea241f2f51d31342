/** Longest text of a user that a message repeats. The advice after it must survive the cut of the whole message. */
const QUOTED_CHARS_MAX = 80

/**
 * The beginning of `text`, at most `length` UTF-16 code units. Unlike `slice`, it leaves no half of a surrogate pair, which
 * UTF-8 cannot encode and `encodeURI` throws on.
 */
export function cutText(text: string, length: number): string {
  const splitsPair = (text.codePointAt(length - 1) ?? 0) > 0xffff
  return text.slice(0, splitsPair ? length - 1 : length).toWellFormed()
}

/** A user's text for a message: in quotes, with control characters escaped, and cut if it is long. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > QUOTED_CHARS_MAX ? `${cutText(text, QUOTED_CHARS_MAX)}…` : text)
}

/** Quotes a word for a command that the user will paste into a shell, if it needs that. zsh expands a leading `=`. */
export const shellWord = (text: string): string =>
  /^(?!=)[\w./:@%+,=-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
