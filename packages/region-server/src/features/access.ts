import { keepIssuerKeys } from '@meridian/global'
import { AccessServiceDefinition, AuditServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { auditHandlers } from '../audit/handlers.ts'
import { feature } from './feature.ts'

export const access = feature({
  open: ({ globalStore, globalView, fetchIssuerKeys, clock }, { aside, log }) => ({
    globalDuties: [
      aside('issuer keys', (_, ended, report) =>
        keepIssuerKeys({ globalStore, globalView, fetchIssuerKeys, clock, log }, ended, report),
      ),
    ],
  }),
  services: (parts, { global }) => [
    implement(AccessServiceDefinition, global.access),
    implement(AuditServiceDefinition, auditHandlers(parts)),
  ],
})
