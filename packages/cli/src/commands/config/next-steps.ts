import type { SharedSettings } from '@meridian/topology'
import type { CommandContext } from '../../program/program.ts'

/** Tells what is left to do after a change of settings. A new lease needs nothing. */
export function noteNextSteps({ terminal }: CommandContext, changes: Partial<SharedSettings>): void {
  if (changes.maxClockOffsetMs === undefined && changes.moratorium === undefined) return
  terminal.note('servers apply this at their next start: stop all servers of a region, then start them')
  terminal.note('now make the same change in topology.yaml, and run: meridian region render')
}
