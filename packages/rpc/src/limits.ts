/** Largest message in either direction, bytes. Larger ones are refused with REQUEST_TOO_LARGE. */
export const MESSAGE_BYTES_MAX = 4 * 1024 * 1024
/** An answer may be larger: that of a node about all its shards has a sentence for each one that has stopped. */
export const ANSWER_BYTES_MAX = 8 * MESSAGE_BYTES_MAX
/** Concurrent calls per connection. */
export const CONCURRENT_CALLS_MAX = 1024
/** HTTP/2 window, bytes. The default of 64 KiB would limit a stream to 64 KiB per round trip: 0.27 MB/s at 236 ms. */
export const FLOW_CONTROL_WINDOW_BYTES = 8 * 1024 * 1024
/** A caller sends a ping after `everyMs`, and closes the connection if no answer comes within `timeoutMs`. */
export const KEEPALIVE = { everyMs: 5000, timeoutMs: 2000 } as const
/**
 * The same for a node's connection to a server, with TLS. If a server stands still for 4 s, its thousands of nodes must not all
 * need a new handshake. The sum is the same, so a lost connection is noticed within 7 s here too; but see `sparePings`.
 */
export const NODE_KEEPALIVE = { everyMs: 2500, timeoutMs: 4500 } as const
/** A server asks a silent caller after this time whether it is there, and waits as long for the answer. */
export const SERVER_KEEPALIVE_MS = 30_000
/** A server ends a stream of periodic calls after this time without a request, ms. */
export const PERIODIC_IDLE_MS = 30_000
/** It also ends one after so many requests, because all bytes of an open call count against `bytesPerCaller`. */
export const PERIODIC_REQUESTS_MAX = 100
