import { counted, formatMs } from '@meridian/topology'
import type { RefusedStatement } from './messages.gen.ts'

/** Describes a refused statement for `meridian status` and the console. @param region the region of the proxies */
export const refusedStatementText = (
  { keyspace, text, sqlstate, cause, calls, agoMs }: RefusedStatement,
  region: string,
): string =>
  `refused ${counted(calls, 'time')} for ${keyspace} in ${region}, last ${formatMs(agoMs)} ago: ${text || '(an unknown statement)'} [${sqlstate}: ${cause}]`
