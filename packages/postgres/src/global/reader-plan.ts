import type { GlobalRowsReader } from '@meridian/protocol'

// Decides who is on the list of the readers of global rows. It keeps one promise: a listed reader that is not leaving has every
// acknowledged global write. `chaos/models/readers.pml` checks the order of the steps.
//
// - To add a reader, the home first waits for it, and lists it once it has a mark (a heartbeat row) from after that moment.
// - To drop one, the home lists it as leaving, and waits for it until its last right to read has ended.

/** What the home knows of another database. */
export interface Candidate {
  readonly nodeId: string
  readonly region: string
  /** Its region owns a range, and has its lease. */
  readonly isWanted: boolean
  /** A commit has waited too long for it. */
  readonly isOverdue: boolean
  /** The home has listed it as leaving, and its rights have ended since. */
  readonly hasLeft: boolean
  /** The present run of its server, if its copy of the global rows is sound and keeps up with the home. */
  readonly followingBoot: string | undefined
  /** The run of its server that has a mark from after the home began to wait for it. */
  readonly provenBoot: string | undefined
}

export interface ReaderPlan {
  /** The next list, without the home. */
  readonly readers: readonly GlobalRowsReader[]
  /** Those whom the home waits for, so that they can prove to have caught up. */
  readonly joining: readonly Candidate[]
}

/** @param listed the present list. `candidates` must have each of its readers but the home */
export function planReaders(listed: readonly GlobalRowsReader[], candidates: readonly Candidate[]): ReaderPlan {
  const readers: GlobalRowsReader[] = []
  const joining: Candidate[] = []
  for (const candidate of candidates) {
    const { nodeId, region, isWanted, isOverdue, hasLeft, followingBoot, provenBoot } = candidate
    const entry = listed.find((each) => each.nodeId === nodeId)
    const isKept = isWanted && !isOverdue
    const isListed = entry?.leaving === false && entry.boot === followingBoot
    if (isKept && followingBoot !== undefined && !isListed) {
      joining.push(candidate)
      if (provenBoot === followingBoot) {
        readers.push({ nodeId, region, boot: provenBoot, leaving: false })
        continue
      }
    }
    if (entry !== undefined && !(entry.leaving && hasLeft))
      readers.push({ ...entry, leaving: entry.leaving || !isKept })
  }
  return { readers, joining }
}
