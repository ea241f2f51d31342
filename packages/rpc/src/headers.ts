/** Metadata of a call that belongs to a trace, see W3C Trace Context. */
export const TRACE_HEADER = 'traceparent'
/** Why the caller asks for a change, in UTF-8. */
export const REASON_HEADER = 'meridian-reason-bin'
/** The OAuth access token of a login, with which a server asks the issuer for claims that the ID token lacks. */
export const ACCESS_TOKEN_HEADER = 'meridian-access-token'
/** The caller is under the fault of a drill. */
export const INSIDE_HEADER = 'meridian-inside'
/** The person or application for whom a server passes a call on, in JSON. */
export const FORWARDED_HEADER = 'meridian-for-bin'

/** The metadata of a gRPC call, or what stands for it. */
export interface CallHeaders {
  get(name: string): readonly (string | Buffer)[]
}
