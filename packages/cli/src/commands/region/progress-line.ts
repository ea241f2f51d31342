import type { RegionProgress } from '@meridian/deploy'

/** The text of an event for the terminal; undefined for events that only go to the log. */
export function progressLine(progress: RegionProgress): string | undefined {
  switch (progress.kind) {
    case 'note':
      return progress.text
    case 'warning':
      return `warning: ${progress.text}`
    case 'started':
      return undefined
    case 'ready':
      return `${progress.name} is ready after ${(progress.afterMs / 1000).toFixed(1)} s`
    case 'stopped':
      return undefined
    case 'exited':
      if (progress.exit === 'code 0') return `${progress.name} has ended`
      if (progress.again) return `${progress.name} exited again (${progress.exit})`
      if (progress.logTail === '') return `${progress.name} exited (${progress.exit})`
      return `${progress.name} exited (${progress.exit}); last lines of its log:\n${progress.logTail}`
    case 'restarting':
      return `${progress.name} restarts in ${(progress.inMs / 1000).toFixed(1)} s (attempt ${progress.attempt})`
  }
}
