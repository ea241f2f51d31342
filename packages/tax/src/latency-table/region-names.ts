import { MeridianError } from '@meridian/topology'

import { nameParts, placeOf } from '../places.ts'
import type { Place } from '../places.ts'
import { bare, folded } from './cell.ts'
import { refusalAt, REGIONS_MAX } from './tables.ts'

/** The names of a region in a file. The first is the one that its times use. */
export interface Label {
  readonly names: readonly string[]
  /** Set if the place is known from better data than the names. */
  readonly place?: Place
}

/** A region in a table. */
export interface TableRegion {
  /** Letters, digits and `-`, beginning with a letter. It is a valid region id and unique in the table. */
  readonly id: string
  /** The name as written in the file. */
  readonly name: string
  /** The name that people use, if the file has one. */
  readonly displayName: string
  readonly place: Place | undefined
  /** The line in which the file first gives it a time. */
  readonly line: number
}

const ID_CHARS_MAX = 28
/** Number of names in an error message. */
const NAMES_TOLD = 12

interface Entry {
  readonly label: Label
  readonly line: number
  readonly sides: Set<'from' | 'to'>
}

/**
 * The regions of a table, by all their names. One region may be "East US" in the rows and "eastus" in the columns.
 * Different names are joined only if each occurs on one side only.
 */
export class RegionNames {
  readonly regions: readonly TableRegion[]
  readonly #byName = new Map<string, TableRegion>()
  /** By the first name of a label, as it is written. */
  readonly #written = new Map<string, Entry>()
  readonly #byEntry = new Map<Entry | undefined, TableRegion>()

  /** @throws MeridianError CONFIG_INVALID for too many regions */
  constructor(paths: readonly { readonly from: Label; readonly to: Label; readonly line: number }[], file: string) {
    const entries = new Map<string, Entry>()
    const tooMany = (line: number): Error => refusalAt(file, line, `too many regions: leave at most ${REGIONS_MAX}`)
    for (const path of paths) {
      for (const side of ['from', 'to'] as const) {
        const [name = ''] = path[side].names
        let entry = this.#written.get(name)
        if (entry === undefined) {
          entry = entries.get(folded(name)) ?? { label: path[side], line: path.line, sides: new Set() }
          entries.set(folded(name), entry)
          this.#written.set(name, entry)
          // A region has at most one name on each side.
          if (entries.size > 2 * REGIONS_MAX) throw tooMany(path.line)
        }
        entry.sides.add(side)
      }
    }
    const ids = new Set<string>()
    this.regions = joinSides([...entries.values()]).map((own) => {
      const [{ label, line }] = own
      if (ids.size === REGIONS_MAX) throw tooMany(line)
      const [name = ''] = label.names
      const id = freeId(name, ids)
      ids.add(id)
      const names = own.flatMap((entry) => entry.label.names)
      const place = label.place ?? names.map(placeOf).find((each) => each !== undefined)
      const region = { id, name, displayName: label.place?.city ?? name, place, line }
      for (const entry of own) this.#byEntry.set(entry, region)
      for (const each of names.map(folded)) if (!this.#byName.has(each)) this.#byName.set(each, region)
      return region
    })
  }

  of({ names: [name = ''] }: Label): TableRegion {
    const region = this.#byEntry.get(this.#written.get(name))
    if (region === undefined) throw new Error(`assertion: ${name} is in no table`)
    return region
  }

  /**
   * The regions of a list such as `us-east-1=3, Washington, D.C., eu-west-1`. Commas separate them, except inside a
   * name of the table.
   * @throws MeridianError REGION_UNKNOWN; INVALID_ARGUMENT for an invalid weight or a repeated region
   */
  list(text: string, file: string): NamedRegion[] {
    const pieces = text.split(',')
    const found: NamedRegion[] = []
    for (let from = 0; from < pieces.length;) {
      let to = pieces.length
      // Try the longest name first, down to a single piece. A single piece is looked up as it is.
      while (
        to > from + 1 &&
        this.#exact(
          pieces
            .slice(from, to)
            .join(',')
            .replace(/=[^=,]*$/, ''),
        ) === undefined
      )
        to -= 1
      const { name, weight } = weighted(pieces.slice(from, to).join(','))
      const region = this.find(name, file)
      if (found.some((each) => each.region === region))
        throw new MeridianError('INVALID_ARGUMENT', `region ${region.name} is named twice`)
      found.push({ region, weight })
      from = to
    }
    return found
  }

  #exact(name: string): TableRegion | undefined {
    return this.#byName.get(folded(name)) ?? this.regions.find(({ id }) => id === name.trim())
  }

  /**
   * Finds a region by name: `us-east-1`, `US East 1`, `virginia`. The beginning of a name is enough if it is unique.
   * @throws MeridianError REGION_UNKNOWN if none or several match, with similar names
   */
  find(asked: string, file: string): TableRegion {
    const exact = this.#exact(asked)
    if (exact !== undefined) return exact
    const place = placeOf(asked)
    const ways: readonly ((region: TableRegion) => boolean)[] = [
      ({ name }) => bare(name) === bare(asked),
      ({ name }) => nameParts(name).some((part) => bare(part) === bare(asked)),
      (region) => place !== undefined && region.place === place,
      ({ name }) => bare(asked) !== '' && bare(name).startsWith(bare(asked)),
      ({ name }) => bare(asked).length > 2 && bare(name).includes(bare(asked)),
    ]
    const found = ways.map((matches) => this.regions.filter(matches)).find((matching) => matching.length > 0) ?? []
    const [only] = found
    if (only !== undefined && found.length === 1) return only
    const several = found.length > 1
    const listed = several ? found : this.regions
    const names = listed.slice(0, NAMES_TOLD).map(({ name }) => JSON.stringify(name))
    const more = listed.length > names.length ? ` and ${listed.length - names.length} more` : ''
    throw new MeridianError(
      'REGION_UNKNOWN',
      several
        ? `${JSON.stringify(asked)} matches ${names.join(' or ')}${more} in ${file}: write one of them`
        : `region ${JSON.stringify(asked)} is not in ${file}, which has ${names.join(', ')}${more}`,
      { details: { file } },
    )
  }
}

/** A region and the value after its `=`. */
export interface NamedRegion {
  readonly region: TableRegion
  readonly weight: number | undefined
}

/** Joins a row such as "Europe (Ireland) eu-west-1" with the column that has a part of its name, if neither fits another. */
function joinSides(entries: readonly Entry[]): readonly (readonly [Entry, ...Entry[]])[] {
  const only = (side: 'from' | 'to'): { entry: Entry; whole: string; parts: ReadonlySet<string> }[] =>
    entries
      .filter(({ sides }) => sides.size === 1 && sides.has(side))
      .map((entry) => {
        const [name = ''] = entry.label.names
        return { entry, whole: bare(name), parts: new Set(nameParts(name).map(bare)) }
      })
  const columns = only('to')
  // "Asia Pacific (Tokyo)" and "Asia Pacific (Seoul)" share a part. So one name must be all of a part of the other.
  const fits = only('from').flatMap((row) =>
    columns
      .filter((column) => row.parts.has(column.whole) || column.parts.has(row.whole))
      .map((column) => [row.entry, column.entry] as const),
  )
  const uses = Map.groupBy(fits.flat(), (entry) => entry)
  const joined = new Map(fits.filter((pair) => pair.every((entry) => uses.get(entry)?.length === 1)))
  const second = new Set(joined.values())
  return entries
    .filter((entry) => !second.has(entry))
    .map((entry) => {
      const column = joined.get(entry)
      return column === undefined ? [entry] : [entry, column]
    })
}

function weighted(text: string): { readonly name: string; readonly weight: number | undefined } {
  const [, name = '', weight] = /^([^=]*)(?:=(.*))?$/s.exec(text) ?? []
  if (weight === undefined || /^\s*\d+(\.\d+)?\s*$/.test(weight))
    return { name, weight: weight === undefined ? undefined : Number(weight) }
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(text.trim())}: write a number after the =, as in ${name.trim()}=3`,
  )
}

function freeId(name: string, taken: ReadonlySet<string>): string {
  const letters = folded(name)
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-+|-+$/g, '')
  const id = (/^[a-z]/.test(letters) ? letters : `r-${letters}`).slice(0, ID_CHARS_MAX).replace(/-+$/, '')
  for (let count = 2; ; count += 1) {
    const next = count === 2 ? id : `${id.slice(0, ID_CHARS_MAX - 4)}-${count - 1}`
    if (!taken.has(next)) return next
  }
}
