import { lineAfter, Refusal } from '../definitions/problem.ts'
import type { Script } from './folder.ts'

// Handles what migration tools add to plain SQL, so that `meridian schema apply` can read their folders: dbmate's up and down
// sections, and Flyway's placeholders and per-script settings. A `Refusal` is an error in the user's file.

const DBMATE = /^[ \t]*--\s*migrate:(up|down)(?:\s|$)/
/**
 * Matches the start of a down section in goose, sql-migrate, tern, MyBatis and Play. Run as plain SQL, such a file would undo
 * its own migration.
 */
const OTHER_TOOLS =
  /^[ \t]*(--[ \t]*\+(goose|migrate)[ \t]+down|-+ create above \/ drop below -+|--[ \t]*\/\/[ \t]*@undo|--+[ \t]*!downs|--[ \t]*migrate:down|--+[ \t]*down([ \t]+migration)?[ \t]*$)/im

export const isDbmate = (text: string): boolean => text.split('\n').some((line) => DBMATE.test(line))

/**
 * Splits a dbmate file into its up and down scripts. Each keeps its line numbers, because the other's lines are blanked.
 * `transaction:false` is ignored: the planner sees from a statement whether it can run in a transaction.
 */
export function dbmateSections(script: Script): { up: Script; down: Script | undefined } {
  const lines = script.text.split('\n')
  const sections: (string | undefined)[] = []
  let blocks = 0
  for (const [at, line] of lines.entries()) {
    const marker = DBMATE.exec(line)?.[1]
    const section = marker ?? sections.at(-1)
    if (marker === 'up') blocks += 1
    if (blocks === 0 && (marker === 'down' || !/^\s*(--|$)/.test(line))) {
      const message = 'In a folder of dbmate, each file begins with `-- migrate:up`. Add that line before this one.'
      throw new Refusal('dbmate', message, at + 1)
    }
    sections.push(section)
  }
  const only = (section: string): Script => ({
    ...script,
    text: lines.map((line, at) => (sections[at] === section ? line : '')).join('\n'),
  })
  return { up: only('up'), down: blocks === 1 && sections.includes('down') ? only('down') : undefined }
}

/** Parses Flyway's settings for one script, from a file such as `V1__name.sql.conf`. */
export function flywaySettings(text: string): { encoding: string | undefined; hasPlaceholders: boolean } {
  const settings = new Map<string, string>()
  for (const [at, line] of text.split('\n').entries()) {
    if (/^\s*([#!]|$)/.test(line)) continue
    const [, key = '', value = ''] = /^(?:flyway\.)?(\w+)\s*[=:]\s*(.*)$/.exec(line.trim()) ?? []
    const isKnown =
      key === 'encoding' ||
      (['executeInTransaction', 'placeholderReplacement'].includes(key) && /^(true|false)$/i.test(value)) ||
      (key === 'shouldExecute' && /^true$/i.test(value))
    if (!isKnown) {
      const message =
        key === 'shouldExecute'
          ? 'Every database runs every migration. Remove shouldExecute, or the migration.'
          : 'Write encoding=NAME, or executeInTransaction or placeholderReplacement with =true or =false.'
      throw new Refusal('flyway-conf', message, at + 1)
    }
    settings.set(key, value.toLowerCase())
  }
  return { encoding: settings.get('encoding'), hasPlaceholders: settings.get('placeholderReplacement') !== 'false' }
}

/** Returns a script's SQL with Flyway's placeholders filled in. Refuses an up script that seems to have a down section. */
export function sqlOf(script: Script, placeholders: ReadonlyMap<string, string>, isUp: boolean): string {
  const { text } = script
  const marker = isUp ? OTHER_TOOLS.exec(text) : null
  if (marker !== null) {
    const message =
      'This seems to begin the way back, which would run too. Move it to a down file, or use `-- migrate:up` and `-- migrate:down`.'
    throw new Refusal('down-section', message, lineAfter(text.slice(0, marker.index)))
  }
  if (!script.hasPlaceholders) return text
  // Flyway ignores the case of placeholder names.
  const values = new Map([
    ['flyway:defaultschema', 'public'],
    ...[...placeholders].map(([name, value]) => [name.toLowerCase(), value] as const),
  ])
  return text.replaceAll(/\$\{([\w.:-]+)\}/g, (whole, name: string, at: number) => {
    const value = values.get(name.toLowerCase())
    if (value !== undefined) return value
    const message = `${whole} has no value. Add --placeholder ${name}=VALUE, or put placeholderReplacement=false into ${script.file}.conf.`
    throw new Refusal('placeholder', message, lineAfter(text.slice(0, at)))
  })
}
