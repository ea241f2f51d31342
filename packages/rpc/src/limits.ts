/** Largest message in either direction, bytes. Larger ones are refused with REQUEST_TOO_LARGE. */
export const MESSAGE_BYTES_MAX = 4 * 1024 * 1024
/** An answer may be larger: that of a node about all its shards has a sentence for each one that has stopped. */
export const ANSWER_BYTES_MAX = 8 * MESSAGE_BYTES_MAX
/** Concurrent calls per connection. */
export const CONCURRENT_CALLS_MAX = 1024
/** HTTP/2 window, bytes. The default of 64 KiB would limit a stream to 64 KiB per round trip: 0.27 MB/s at 236 ms. */
export const FLOW_CONTROL_WINDOW_BYTES = 8 * 1024 * 1024
/** A connection that does not answer a ping for this long counts as lost. */
export const KEEPALIVE_MS = 5000
export const KEEPALIVE_TIMEOUT_MS = 2000
/** A server asks a silent caller after this time whether it is there, and waits as long for the answer. */
export const SERVER_KEEPALIVE_MS = 30_000
/** A caller begins periodic calls on one stream for this long, ms. That is less than a connection lasts after its farewell. */
export const PERIODIC_REUSE_MS = 25_000
/** A server ends such a stream after this time, ms. */
export const PERIODIC_LIFE_MS = 30_000
