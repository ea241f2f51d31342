// An application tells the proxy its tenant through a setting: `meridian.key`, or a name of its own such as `app.tenant_id`.

export const KEY_SETTING = 'meridian.key'

/** The settings that name the tenant. */
export interface KeyNames {
  readonly all: readonly string[]
  /** A quick test that matches every SQL text that mentions one of the settings, and some others. */
  readonly mentioned: RegExp
}

/** Returns the settings that name the tenant. @param own the application's own setting, in lower case */
export function keyNamesOf(own: string | undefined): KeyNames {
  const all = own === undefined ? [KEY_SETTING] : [KEY_SETTING, own]
  return {
    all,
    mentioned: new RegExp(all.map((name) => `${RegExp.escape(name.split('.')[0] ?? '')}"?\\s*\\.`).join('|'), 'i'),
  }
}
