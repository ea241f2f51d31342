// Every benchmark keeps its results in one shape: JSON lines, of which the first describes the run.
import { messageOf } from '@meridian/topology'
import { z } from 'zod'

export const jsonLines = (lines: readonly object[]): string => lines.map((line) => `${JSON.stringify(line)}\n`).join('')

/** What `read` makes of each line that is not blank. @throws Error that begins with the number of the wrong line */
export function readLines<Line>(jsonl: string, read: (json: unknown) => Line): Line[] {
  return jsonl.split('\n').flatMap((line, index) => {
    try {
      return line.trim() === '' ? [] : [read(JSON.parse(line))]
    } catch (cause) {
      const [issue] = cause instanceof z.ZodError ? cause.issues : []
      const what = issue === undefined ? [messageOf(cause)] : [issue.path.join('.'), issue.message].filter(Boolean)
      throw new Error([`line ${index + 1}`, ...what].join(': '), { cause })
    }
  })
}
