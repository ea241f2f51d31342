/** Metadata of a call that belongs to a trace, see W3C Trace Context. */
export const TRACE_HEADER = 'traceparent'
