/**
 * `meridian init` and `meridian join` set a machine up in steps, which they show to the user as a plan before they run them. A
 * step is one line of that plan, and the code that carries it out. Every action can be repeated, so a command that was
 * interrupted makes a new plan and continues. `Stop` is the command's own type for the reason why it cannot go on.
 */
export interface Step<Stop> {
  readonly description: string
  /** Resolves with a `Stop` if a person must act first, for example by restarting PostgreSQL. */
  readonly action: () => Promise<Stop | void>
}

/** Returns a list with this step if it is needed, and otherwise an empty list. */
export function stepIf<Stop>(isNeeded: boolean, description: string, action: Step<Stop>['action']): Step<Stop>[] {
  return isNeeded ? [{ description, action }] : []
}

/** Runs the steps in order, until one of them stops. @returns why it has stopped; undefined after the last step */
export async function runSteps<Stop>(steps: readonly Step<Stop>[]): Promise<Stop | undefined> {
  for (const { action } of steps) {
    const stop = await action()
    if (stop !== undefined) return stop
  }
  return undefined
}
