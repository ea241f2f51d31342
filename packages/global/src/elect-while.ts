import { coordinate } from '@meridian/store'
import type { CampaignOptions, Duty, Store } from '@meridian/store'
import type { GlobalView } from './global-view.ts'

type Changes = Pick<GlobalView, 'subscribe'>

/** Resolves when `holds` is true after a change of the view, or when `signal` aborts. */
export function untilView(view: Changes, holds: () => boolean, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const look = (): void => {
      if (!signal.aborted && !holds()) return
      end()
      signal.removeEventListener('abort', look)
      resolve()
    }
    const end = view.subscribe(look)
    signal.addEventListener('abort', look)
    look()
  })
}

/** Waits until the view has the present values of the records under the prefixes. @throws the reason of `signal` */
export async function untilPayloads(
  view: Pick<GlobalView, 'subscribe' | 'payloads'>,
  prefixes: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  await untilView(view, () => prefixes.every((prefix) => view.payloads.isCurrent(prefix)), signal)
  signal.throwIfAborted()
}

/**
 * Runs `duty` while this server is elected and there is work, until the signal of `campaign` aborts. Nobody campaigns without work.
 */
export async function electWhile(
  store: Store,
  view: Changes,
  hasWork: () => boolean,
  campaign: CampaignOptions,
  duty: Duty,
): Promise<void> {
  const { signal } = campaign
  while (!signal.aborted) {
    await untilView(view, hasWork, signal)
    const over = new AbortController()
    const ended = AbortSignal.any([signal, over.signal])
    void untilView(view, () => !hasWork(), ended).then(() => over.abort())
    try {
      await coordinate(store, { ...campaign, signal: ended }, [duty])
    } catch (error) {
      if (!ended.aborted) throw error
    }
  }
}
