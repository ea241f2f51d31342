import type { CommandContext } from '@meridian/cli'
import type { RegionStores } from '@meridian/history/witness'
import type { Drill } from '../file/drill-file.ts'
import type { LabFault, Promotion, StartFault } from './fault.ts'

export interface LabOrder extends Readonly<Drill['lab']> {
  /** Gets the data and the logs. It is empty. */
  readonly dataDir: string
  /** As `meridian up --postgres`. */
  readonly postgres: boolean
  readonly basePort: number | undefined
}

export interface OwnLab extends AsyncDisposable {
  readonly regions: readonly RegionStores[]
}

/** What only a program with the lab can do. The one that is installed on servers has none. */
export interface Labs {
  /** Resolves when commands with `--data` of its folder work. */
  start(order: LabOrder, context: CommandContext): Promise<OwnLab>
  /** For the lab that runs in this folder. */
  faults(dataDir: string): StartFault<LabFault | Promotion>
}
