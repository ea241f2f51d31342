/** A transfer, as the journal or the API has it. */
interface Told {
  readonly phase: string
  readonly source: string
  readonly target: string
  readonly note: string
}

/** What a transfer does now, or how it ended, for a person who does not know its phases. */
export function transferWords({ phase, source, target, note }: Told): string {
  // Most notes complete the words "it waits".
  const noted = note.replace(/^(?=(for|to) )/, 'waiting ')
  const withNote = (text: string): string => (noted === '' ? text : `${text}: ${noted}`)
  switch (phase) {
    case 'prepare':
      return withNote(`preparing ${target}`)
    case 'follow':
      return noted || `copying to ${target}`
    case 'freeze':
      return `pausing writes in ${source}`
    case 'catch-up':
      return `sending the last writes to ${target}`
    case 'commit':
      return `making ${target} the owner`
    case 'clean':
      return `opening in ${target}`
    case 'aborting':
      return withNote(`giving up, and resuming writes in ${source}`)
    case 'done':
      return noted || 'moved'
    default:
      return withNote(phase)
  }
}
