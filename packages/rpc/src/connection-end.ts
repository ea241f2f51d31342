import type { ServerHttp2Session } from 'node:http2'
import { whileOpen } from '@meridian/loop'

/** How long before its end a connection takes no new calls, ms. Those that run go on, and the caller connects again. */
const FAREWELL_MS = 30_000
/** Whoever connects with less time left has no new certificate, and would connect again and again. */
const LEFT_MS_MIN = 2000
/** How long a connection outlasts a retired root, so that its running calls can end, ms. */
export const UNTRUSTED_MS = 3000

/** Ends a connection after this time. A caller that comes back with the same certificate is asked again, at half of what is left. */
export function endAfter(connection: ServerHttp2Session, leftMs: number): void {
  whileOpen(connection, leftMs, () => connection.destroy())
  if (leftMs > LEFT_MS_MIN) whileOpen(connection, Math.max(leftMs - FAREWELL_MS, leftMs / 2), () => connection.close())
}
