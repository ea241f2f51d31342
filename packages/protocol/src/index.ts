export { ACCESS, isRegional, PERMISSIONS, ruleOf, servedBy, VIEWS } from './access-table.ts'
export type { Permission, Reach, Rule } from './access-table.ts'
export * from './generated.ts'
export { encoded } from './encode.ts'
export type { Encoder } from './encode.ts'
export { ERROR_TABLE, errorOfStatus, EXIT_CODES } from './error-table.ts'
export type { ErrorRow, RetryClass } from './error-table.ts'
export { decodeErrorDetails, encodeErrorDetails } from './error-details.ts'
export { CONFIRM_RANGES_MAX, REASON_CHARS_MAX } from './limits.ts'
export {
  fromWirePosition,
  fromWireRange,
  fromWireToken,
  toWirePosition,
  toWireRange,
  toWireRecord,
  toWireToken,
} from './mapping.ts'
export { fromWireSpan, toWireSpan } from './mapping.ts'
export { fromWireParameters, toWireParameters } from './parameter-mapping.ts'
export { shardRecordOf } from './shard-record.ts'
export { fromWireLoadPolicy, toWireLoadPolicy } from './load-policy.ts'
export { compressRecords, recordsOfChunk } from './snapshot-chunk.ts'
export { fromStoredSubject, toStoredSubject } from './subjects.ts'
export { refusedStatementText } from './refused-statement.ts'
export { adviceLines } from './advice-lines.ts'
