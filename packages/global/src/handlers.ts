import { accessHandlers } from './access/handlers.ts'
import type { AccessParts } from './access/handlers.ts'
import { drillHandlers } from './drill/handlers.ts'
import type { DrillParts } from './drill/handlers.ts'
import { evacuationHandlers } from './evacuation/handlers.ts'
import type { EvacuationParts } from './evacuation/handlers.ts'
import { journalHandlers } from './journal/handlers.ts'
import type { JournalParts } from './journal/handlers.ts'
import { deletionHandlers } from './keyspace-deletion/handlers.ts'
import type { DeletionParts } from './keyspace-deletion/handlers.ts'
import { placementHandlers } from './leader-placement/handlers.ts'
import type { PlacementParts } from './leader-placement/handlers.ts'
import { membershipHandlers } from './membership/handlers.ts'
import type { MembershipParts } from './membership/handlers.ts'
import { moratoriumHandlers } from './moratorium/handlers.ts'
import type { MoratoriumParts } from './moratorium/handlers.ts'
import { ownershipHandlers } from './ownership/handlers.ts'
import type { OwnershipParts } from './ownership/handlers.ts'
import { policyHandlers } from './ownership/policy-handlers.ts'
import type { PolicyParts } from './ownership/policy-handlers.ts'
import { confirmationHandlers } from './region-lease/handlers.ts'
import type { ConfirmationParts } from './region-lease/handlers.ts'
import { residencyHandlers } from './residency/handlers.ts'
import type { ResidencyParts } from './residency/handlers.ts'
import { settingsHandlers } from './settings/handlers.ts'
import type { SettingsParts } from './settings/handlers.ts'
import { endlessHandlers } from './endless/handlers.ts'
import type { EndlessParts } from './endless/handlers.ts'
import { readerHandlers } from './readers/handlers.ts'
import type { ReaderParts } from './readers/handlers.ts'
import { synchronousHandlers } from './synchronous/handlers.ts'
import type { SynchronousParts } from './synchronous/handlers.ts'
import { pauseHandlers } from './takeover-pause/handlers.ts'
import type { PauseParts } from './takeover-pause/handlers.ts'
import { takeoverHandlers } from './takeover/handlers.ts'
import type { TakeoverParts } from './takeover/handlers.ts'
import { transferHandlers } from './transfer/handlers.ts'
import type { TransferParts } from './transfer/handlers.ts'
import { upgradeHandlers } from './upgrade/handlers.ts'
import type { UpgradeParts } from './upgrade/handlers.ts'

export type GlobalParts = AccessParts &
  ConfirmationParts &
  DeletionParts &
  DrillParts &
  EvacuationParts &
  JournalParts &
  MembershipParts &
  MoratoriumParts &
  OwnershipParts &
  PauseParts &
  PlacementParts &
  ReaderParts &
  ResidencyParts &
  SettingsParts &
  EndlessParts &
  PolicyParts &
  SynchronousParts &
  TakeoverParts &
  TransferParts &
  UpgradeParts

/**
 * The request handlers of this tier, by service.
 *
 * @param parts throws MeridianError UNAVAILABLE while the server is starting
 */
export function globalHandlers(parts: () => GlobalParts) {
  return {
    access: accessHandlers(parts),
    ownership: { ...ownershipHandlers(parts), ...deletionHandlers(parts) },
    operation: { ...transferHandlers(parts), ...journalHandlers(parts) },
    region: {
      ...takeoverHandlers(parts),
      ...evacuationHandlers(parts),
      ...membershipHandlers(parts),
      ...policyHandlers(parts),
    },
    drill: drillHandlers(parts),
    residency: residencyHandlers(parts),
    takeover: pauseHandlers(parts),
    settings: settingsHandlers(parts),
    upgrade: upgradeHandlers(parts),
    moratorium: moratoriumHandlers(parts),
    node: confirmationHandlers(parts),
    endless: endlessHandlers(parts),
    readers: readerHandlers(parts),
    synchronous: synchronousHandlers(parts),
    tax: placementHandlers(parts),
  }
}
