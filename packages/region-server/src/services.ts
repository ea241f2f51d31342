import { globalHandlers } from '@meridian/global'
import type { GlobalParts } from '@meridian/global'
import {
  AccessServiceDefinition,
  AuditServiceDefinition,
  BackupServiceDefinition,
  ClusterServiceDefinition,
  DrillServiceDefinition,
  EventServiceDefinition,
  FaultServiceDefinition,
  HoldingServiceDefinition,
  JobServiceDefinition,
  LeadershipServiceDefinition,
  LedgerServiceDefinition,
  MapServiceDefinition,
  MoratoriumServiceDefinition,
  NodeOperationServiceDefinition,
  NodeServiceDefinition,
  OperationServiceDefinition,
  OwnershipServiceDefinition,
  ParameterServiceDefinition,
  ProbeServiceDefinition,
  RegionServiceDefinition,
  RelayServiceDefinition,
  ResidencyServiceDefinition,
  SchemaServiceDefinition,
  SettingsServiceDefinition,
  StandstillServiceDefinition,
  StatusServiceDefinition,
  TakeoverServiceDefinition,
  TaxServiceDefinition,
  UpgradeServiceDefinition,
  WebhookServiceDefinition,
  ViewServiceDefinition,
} from '@meridian/protocol'
import { regionalHandlers } from '@meridian/region'
import type { RegionalParts } from '@meridian/region'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import type { RttMatrix } from '@meridian/tax'
import { auditHandlers } from './audit/handlers.ts'
import type { AuditParts } from './audit/handlers.ts'
import { backupHandlers } from './backup/handlers.ts'
import type { BackupParts } from './backup/handlers.ts'
import { eventHandlers } from './events/event-handlers.ts'
import type { EventParts } from './events/event-handlers.ts'
import type { ClusterParts } from './cluster/cluster-parts.ts'
import { clusterHandlers } from './cluster/handlers.ts'
import { faultHandlers } from './faults/handlers.ts'
import type { FaultParts } from './faults/handlers.ts'
import { backupJobHandlers } from './jobs/backup-handlers.ts'
import type { BackupJobParts } from './jobs/backup-handlers.ts'
import { restartHandlers } from './jobs/restart-handlers.ts'
import type { RestartParts } from './jobs/restart-handlers.ts'
import { ledgerHandlers } from './ledger/handlers.ts'
import type { LedgerParts } from './ledger/handlers.ts'
import { mapHandlers } from './map/handlers.ts'
import type { NodeParts } from './nodes/node-parts.ts'
import { parameterHandlers } from './parameters/handlers.ts'
import type { MapParts } from './map/handlers.ts'
import { explainWithPause } from './paused-takeovers.ts'
import { healthHandlers } from './region-health/handlers.ts'
import type { HealthParts } from './region-health/handlers.ts'
import { holdingHandlers, reportHandlers } from './residency/handlers.ts'
import type { ReportParts } from './residency/handlers.ts'
import { rolloutServices } from './rollouts/services.ts'
import type { RolloutParts } from './rollouts/start-rollout.ts'
import { schemaHandlers } from './schemas/handlers.ts'
import type { SchemaParts } from './schemas/handlers.ts'
import { mergeHandlers } from './shard-merge/handlers.ts'
import type { MergeParts } from './shard-merge/handlers.ts'
import { statusHandlers } from './status/handlers.ts'
import type { StatusParts } from './status/handlers.ts'
import { probeHandlers, taxHandlers } from './tax/handlers.ts'
import type { ProbeParts, TaxParts } from './tax/handlers.ts'
import type { ClockOffset } from './tax/rtt-prober.ts'
import { deletionOfTwo, drillOfTwo, regionCallsOfTwo, restoreCallsOfTwo } from './two-persons.ts'
import { webhookHandlers } from './webhooks/webhook-handlers.ts'
import type { WebhookParts } from './webhooks/webhook-handlers.ts'
import { viewHandlers } from './view/handlers.ts'
import type { ViewParts } from './view/view-parts.ts'

/** What no handler needs. */
interface SightParts {
  readonly rtts: Pick<RttMatrix, 'lookupFresh'>
  readonly clockOffsets: () => readonly ClockOffset[]
}

/** The parts that the handlers of a region server use. Each handler names only what it needs. */
export type ServerParts = GlobalParts &
  RegionalParts &
  AuditParts &
  BackupJobParts &
  BackupParts &
  EventParts &
  WebhookParts &
  ClusterParts &
  FaultParts &
  HealthParts &
  LedgerParts &
  MapParts &
  MergeParts &
  NodeParts &
  ProbeParts &
  ReportParts &
  RestartParts &
  RolloutParts &
  SchemaParts &
  SightParts &
  StatusParts &
  TaxParts &
  ViewParts

/** Every service that a region server answers. @param parts throws MeridianError UNAVAILABLE while it is starting */
export function servicesOf(parts: () => ServerParts, probed: () => ProbeParts = parts): Service[] {
  const global = globalHandlers(parts)
  const regional = regionalHandlers(parts, global.node.confirmRanges)
  const backup = backupHandlers(parts)
  return [
    implement(OwnershipServiceDefinition, {
      ...global.ownership,
      ...mergeHandlers(parts),
      ...deletionOfTwo(parts, global.ownership),
    }),
    implement(OperationServiceDefinition, global.operation),
    implement(RegionServiceDefinition, {
      ...global.region,
      ...healthHandlers(parts),
      ...regionCallsOfTwo(parts, global.region),
    }),
    implement(AccessServiceDefinition, global.access),
    implement(ResidencyServiceDefinition, { ...global.residency, ...reportHandlers(parts) }),
    implement(HoldingServiceDefinition, holdingHandlers(parts)),
    implement(SettingsServiceDefinition, global.settings),
    implement(DrillServiceDefinition, { ...global.drill, ...drillOfTwo(parts, global.drill) }),
    implement(TakeoverServiceDefinition, global.takeover),
    implement(UpgradeServiceDefinition, global.upgrade),
    implement(MoratoriumServiceDefinition, global.moratorium),
    implement(StandstillServiceDefinition, { standStill: global.moratorium.standStill }),
    implement(LeadershipServiceDefinition, regional.leadership),
    implement(NodeServiceDefinition, { ...regional.node, ...global.node }),
    implement(RelayServiceDefinition, regional.relay),
    implement(NodeOperationServiceDefinition, {
      ...regional.nodeOperation,
      ...explainWithPause(parts, regional.nodeOperation),
    }),
    implement(ClusterServiceDefinition, clusterHandlers(parts, global.ownership, regional)),
    implement(AuditServiceDefinition, auditHandlers(parts)),
    implement(BackupServiceDefinition, { ...backup, ...restoreCallsOfTwo(parts, backup) }),
    implement(EventServiceDefinition, eventHandlers(parts)),
    implement(WebhookServiceDefinition, webhookHandlers(parts)),
    implement(FaultServiceDefinition, faultHandlers(parts)),
    implement(JobServiceDefinition, { ...restartHandlers(parts), ...backupJobHandlers(parts) }),
    ...rolloutServices(parts),
    implement(SchemaServiceDefinition, schemaHandlers(parts)),
    implement(ParameterServiceDefinition, parameterHandlers(parts)),
    implement(LedgerServiceDefinition, ledgerHandlers(parts)),
    implement(MapServiceDefinition, mapHandlers(parts)),
    implement(StatusServiceDefinition, statusHandlers(parts)),
    implement(ProbeServiceDefinition, probeHandlers(probed)),
    implement(TaxServiceDefinition, { ...global.tax, ...taxHandlers(parts) }),
    implement(ViewServiceDefinition, viewHandlers(parts, global.operation.listOperations)),
  ]
}
