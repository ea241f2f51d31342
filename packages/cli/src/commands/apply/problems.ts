import type { Problem } from '@meridian/deploy'
import { isMeridianError, MeridianError } from '@meridian/topology'

export function refuse(message: string): never {
  throw new MeridianError('INVALID_ARGUMENT', message)
}

/** A function that does work for a place in the file. A refusal becomes a problem of that place, and planning goes on. */
export const collecting =
  (problems: Problem[]) =>
  (path: Problem['path'], work: () => void): void => {
    try {
      work()
    } catch (error) {
      if (!isMeridianError(error)) throw error
      problems.push({ path, message: error.message })
    }
  }

export function checkKnown(named: readonly string[], regions: readonly string[]): void {
  const unknown = named.find((region) => !regions.includes(region))
  if (unknown !== undefined) refuse(`there is no region ${unknown}; there are: ${regions.join(', ')}`)
}
