export { aborted, unlessAborted } from './aborted.ts'
export { calledBy, callOrigin } from './caller.ts'
export { lifeLeftMs, whileOpen } from './tls/certificate-end.ts'
export { whileTrusted } from './tls/certificate-end.ts'
export { hasRetiredRoot } from './tls/tls-identity.ts'
export { systemClock } from './clock.ts'
export type { Clock } from './clock.ts'
export { fetchAnyPort } from './fetch-any-port.ts'
export { inParallel } from './in-parallel.ts'
export { InterruptibleSleep } from './interruptible-sleep.ts'
export { isDiskFull } from './disk-full.ts'
export { LinkedAbort } from './linked-abort.ts'
export { silentLogger } from './logger.ts'
export type { Logger } from './logger.ts'
export { backoffMs } from './backoff.ts'
export type { BackoffPolicy } from './backoff.ts'
export { LoopScope } from './loop-scope.ts'
export { pollUntil } from './poll-until.ts'
export { SideDuties } from './side-duties.ts'
export type { DutyReport, FailingDuty, SideDuty } from './side-duties.ts'
export {
  certificateComplaint,
  readPems,
  serverCheck,
  SHARE_LEFT_MIN,
  TLS_FILES,
  TlsIdentity,
} from './tls/tls-identity.ts'
export type { TlsPems } from './tls/tls-identity.ts'
export { currentTrace, isTracing, traced, tracedFrom, traceWith } from './tracing.ts'
export type { SpanFacts, TraceParent, Tracer } from './tracing.ts'
export { withTimeLimit } from './time-limit.ts'
export { WorkMeter } from './work-meter.ts'
export { FileTooLargeError, readFileUpTo, SMALL_FILE_BYTES_MAX } from './read-file.ts'
export { readFileUpToSync } from './read-file.ts'
export { ReusedStream } from './reused-stream.ts'
