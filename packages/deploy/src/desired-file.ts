import { yamlExcess } from '@meridian/tax'
import {
  durationMs,
  keyspaceName,
  messageOf,
  parseKey,
  parseMaxLag,
  poolName,
  regionId,
  REPLICAS_MAX,
  STANDBYS_MAX,
  zoneId,
} from '@meridian/topology'
import { z } from 'zod'
import { readConfig } from './topology-file.ts'
import { CONFIG_CHARS_MAX, parseYaml, TOKENS_MAX } from './yaml-document.ts'
import type { Problem } from './yaml-document.ts'

export { yamlText } from './yaml-text.ts'

const parsed = <T>(parse: (text: string) => T) =>
  z.string({ error: 'must be text; put a number in quotes' }).transform((text, context) => {
    try {
      return parse(text)
    } catch (error) {
      context.addIssue({ code: 'custom', message: messageOf(error) })
      return z.NEVER
    }
  })

const duration = parsed((text) => (text === 'none' ? 0 : durationMs(text)))

const residency = z
  .union([z.literal('none'), z.array(parsed(regionId)).min(1)], {
    error: 'must be a list of one or more regions, or none',
  })
  .optional()
  .describe('The only regions that may hold the data. none clears the rule.')

const range = z.strictObject({
  start: parsed(parseKey).describe('The first key, as on the command line. The entry reaches to the next start.'),
  owner: parsed(regionId),
  standbys: z.array(parsed(regionId)).max(STANDBYS_MAX).optional(),
  residency,
  open: z.boolean().optional().describe('true opens a vacant range with one shard. No range is ever closed.'),
  replicas: z.int().min(1).max(REPLICAS_MAX).optional(),
  spread: z.array(z.string()).optional(),
  leaderZones: z.array(parsed(zoneId)).optional(),
  spares: z.array(parsed(regionId)).optional(),
  splitBytes: z.int().min(0).optional().describe('0: never.'),
  splitRequests: z.int().min(0).optional().describe('0: never.'),
  mergeBytes: z.int().min(0).optional().describe('0: never.'),
  demandRegions: z.array(parsed(regionId)).optional(),
  failover: z.enum(['auto', 'manual']).optional(),
  budget: duration.optional().describe('With manual failover: such as 10m, or none.'),
  maxLag: parsed((text) => (text === 'none' ? 0 : parseMaxLag(text)))
    .optional()
    .describe('What an automatic takeover may lose: 15s or more, or any. Without it, auto needs a standby in step.'),
})

const tenant = z.strictObject({
  tenant: z.string().min(1).describe('The value of its tenant column.'),
  ...range.pick({ owner: true, standbys: true, residency: true }).shape,
})

const desiredFile = z.strictObject({
  settings: z
    .strictObject({
      regionLease: parsed(durationMs).optional(),
      nodeLease: parsed(durationMs).optional(),
      maxClockOffset: parsed(durationMs).optional(),
      moratorium: z.boolean().optional(),
    })
    .optional()
    .describe('As for meridian config set.'),
  roles: z
    .array(
      z.strictObject({
        name: z.string(),
        permissions: z.array(z.string()).min(1).describe('All that the role may do, each as RESOURCE:ACTION.'),
      }),
    )
    .optional(),
  grants: z
    .array(
      z.strictObject({
        who: z.string().describe('client:NAME, user:NAME or group:NAME'),
        roles: z.array(z.string()).describe('ROLE, or ROLE@REGION. Other roles are revoked only with --revoke.'),
      }),
    )
    .optional(),
  keyspaces: z
    .array(
      z.strictObject({
        name: parsed(keyspaceName),
        pool: parsed(poolName).optional(),
        residency,
        ranges: z.array(range).min(1),
        tenants: z
          .array(tenant)
          .optional()
          .describe('On PostgreSQL: tenants that are placed otherwise than their range.'),
      }),
    )
    .optional(),
})

export type Desired = z.output<typeof desiredFile>

export const desiredSchema = (): object => z.toJSONSchema(desiredFile, { io: 'input' })

/** Of the usual limits of a file: enough for an export of 50,000 ranges, which takes over 1 GiB of memory to read. */
const LIMITS_TIMES = 25

/** The limit for which this text would be refused. Undefined: it is within all. */
export const desiredExcess = (text: string): string | undefined =>
  Buffer.byteLength(text) > LIMITS_TIMES * CONFIG_CHARS_MAX
    ? `more than ${LIMITS_TIMES} MiB`
    : yamlExcess(text, LIMITS_TIMES * TOKENS_MAX)

/** @throws MeridianError CONFIG_INVALID */
export const readDesired = (file: string): Promise<string> => readConfig(file, LIMITS_TIMES * CONFIG_CHARS_MAX)

/** @param problems what the cluster would refuse @throws MeridianError CONFIG_INVALID with line and column */
export const parseDesired = (text: string, file: string, problems: Problem[] = []): Desired =>
  parseYaml(desiredFile, text, file, () => problems, LIMITS_TIMES)
