export const KEY_SETTING = 'meridian.key'

/** The settings that name the tenant. */
export interface KeyNames {
  readonly all: readonly string[]
  /** Matches each text that has one of them. */
  readonly mentioned: RegExp
}

/** @param own the application's name: words with dots, in lower case */
export function keyNamesOf(own: string | undefined): KeyNames {
  const all = own === undefined ? [KEY_SETTING] : [KEY_SETTING, own]
  return {
    all,
    mentioned: new RegExp(all.map((name) => `${RegExp.escape(name.split('.')[0] ?? '')}"?\\s*\\.`).join('|'), 'i'),
  }
}
