import type { GlobalParts } from '@meridian/global'
import type { RegionalParts } from '@meridian/region'
import type { RttMatrix } from '@meridian/tax'
import type { AuditParts } from './audit/handlers.ts'
import type { BackupParts } from './backup/handlers.ts'
import type { ClusterParts } from './cluster/cluster-parts.ts'
import type { BackupJobParts } from './jobs/backup-handlers.ts'
import type { LedgerParts } from './ledger/handlers.ts'
import type { QuestionParts } from './nodes/node-questions.ts'
import type { NodeParts } from './nodes/node-parts.ts'
import type { MapParts } from './map/handlers.ts'
import type { StopParts } from './planned-stop.ts'
import type { HealthParts } from './region-health/handlers.ts'
import type { ReportParts } from './residency/handlers.ts'
import type { RolloutParts } from './rollouts/start-rollout.ts'
import type { SchemaParts } from './schemas/handlers.ts'
import type { MergeParts } from './shard-merge/handlers.ts'
import type { StatusParts } from './status/handlers.ts'
import type { ProbeParts, TaxParts } from './tax/handlers.ts'
import type { ClockOffset } from './tax/rtt-prober.ts'
import type { ViewParts } from './view/view-parts.ts'

/** What no handler needs. */
interface SightParts {
  readonly rtts: Pick<RttMatrix, 'lookupFresh'>
  readonly clockOffsets: () => readonly ClockOffset[]
}

/** The parts that all features share. Each handler names only what it needs. */
export type ServerParts = GlobalParts &
  RegionalParts &
  AuditParts &
  BackupJobParts &
  BackupParts &
  ClusterParts &
  HealthParts &
  LedgerParts &
  MapParts &
  MergeParts &
  NodeParts &
  QuestionParts &
  ProbeParts &
  ReportParts &
  RolloutParts &
  SchemaParts &
  SightParts &
  StatusParts &
  StopParts &
  TaxParts &
  ViewParts
