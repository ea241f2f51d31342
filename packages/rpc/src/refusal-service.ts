import { RefusalServiceDefinition } from '@meridian/protocol'
import type { RefusalLog } from './refusal-log.ts'
import { implement } from './service.ts'
import type { Service } from './service.ts'

/** Needs nothing but the memory of its process, so it answers during an outage too. */
export const refusalService = (log: RefusalLog): Service =>
  implement(RefusalServiceDefinition, {
    listRefusedCalls: () =>
      Promise.resolve({ calls: log.list(), total: BigInt(log.total), dropped: BigInt(log.dropped) }),
  })
