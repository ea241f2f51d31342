import type { Logger } from '@meridian/loop'
import { jsonText } from '@meridian/topology'

/** The log of the client library as --debug shows it: one line for each event. */
export function debugLog(show: (line: string) => void, shared: object = {}): Logger {
  const at = (level: string) => (fields: object, event: string) => {
    const flat = Object.entries({ ...shared, ...fields }).map(([key, value]) => [
      key,
      value instanceof Error ? value.message : value,
    ])
    show(`${level} ${event} ${jsonText(Object.fromEntries(flat), 'line')}`)
  }
  return {
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    child: (fields) => debugLog(show, { ...shared, ...fields }),
  }
}
