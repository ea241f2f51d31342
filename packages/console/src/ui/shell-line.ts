const quoted = (word: string): string =>
  /^(?!=)[\w@%+:,./=-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`

/** A line from which a POSIX shell reads exactly these words. */
export const shellLine = (words: readonly string[]): string => words.map(quoted).join(' ')
