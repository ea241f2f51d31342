import { readFileUpTo } from '@meridian/loop'
import { LatencyTable, readLatencyTable, TABLE_CHARS_MAX } from '@meridian/tax'
import type { TableOptions, TableReading, TableRegion } from '@meridian/tax'
import { MeridianError, typedText } from '@meridian/topology'
import { fileRefusal } from '../file-refusal.ts'

import { pairKey, parseWanMatrix, WanMatrix } from './wan-matrix.ts'

const pairsOf = <T>(items: readonly T[]): (readonly [T, T])[] =>
  items.flatMap((a, index) => items.slice(index + 1).map((b) => [a, b] as const))

/**
 * Reads round trips from `regions/wan/*.yaml` or from any file that `readLatencyTable` reads.
 *
 * @throws MeridianError CONFIG_INVALID when the file cannot be read or contains no table
 */
export async function loadLatencyTable(path: string, options: TableOptions = {}): Promise<LatencyTable> {
  const text = await textAt(path)
  return isWanMatrix(text, path)
    ? tableOf(parseWanMatrix(text, path), path)
    : await readLatencyTable(text, path, options)
}

/**
 * The WAN between these regions. The file may use other names: `us-east` may be its `us-east-1`.
 *
 * @throws MeridianError REGION_UNKNOWN; CONFIG_INVALID, also for a missing round trip
 */
export async function loadWan(path: string, regions: readonly string[]): Promise<WanMatrix> {
  const text = await textAt(path)
  if (isWanMatrix(text, path)) return parseWanMatrix(text, path)
  const table = await readLatencyTable(text, path)
  return wanMatrixOf(
    table,
    regions.map((id) => ({ region: table.find(id), id })),
  )
}

/**
 * The matrix for some regions of a table.
 *
 * @param regions each with its id in the matrix
 * @throws MeridianError CONFIG_INVALID with every round trip between them that is missing or impossible
 */
export function wanMatrixOf(
  table: LatencyTable,
  regions: readonly { readonly region: TableRegion; readonly id: string }[],
): WanMatrix {
  const pairs = pairsOf(regions)
  table.check(pairs.map(([a, b]) => [a.region.id, b.region.id]))
  return new WanMatrix(
    'own',
    regions.map(({ id, region: { displayName, name, place } }) => ({
      id,
      displayName,
      provider: name,
      latitude: place?.latitude,
      longitude: place?.longitude,
    })),
    new Map(pairs.map(([a, b]) => [pairKey(a.id, b.id), table.rttMs(a.region.id, b.region.id) ?? 0])),
  )
}

const isWanMatrix = (text: string, path: string): boolean => /\.ya?ml$/i.test(path) && /^rttMs:/m.test(text)

async function textAt(path: string): Promise<string> {
  try {
    return typedText(await readFileUpTo(path, TABLE_CHARS_MAX), path)
  } catch (cause) {
    if (cause instanceof MeridianError) throw cause
    throw fileRefusal(path, 'read', cause)
  }
}

function tableOf(matrix: WanMatrix, file: string): LatencyTable {
  const label = (id: string): TableReading['measured'][number]['from'] => {
    const { displayName, provider, latitude, longitude } = matrix.region(id)
    return {
      names: [id, displayName, provider],
      ...(latitude === undefined || longitude === undefined
        ? {}
        : { place: { city: displayName, latitude, longitude } }),
    }
  }
  const measured = pairsOf(matrix.regionIds).map(([a, b]) => ({
    from: label(a),
    to: label(b),
    text: String(matrix.rttMs(a, b)),
    line: 1,
  }))
  const reading = { measured, unit: 1, way: 'round trip', column: undefined } as const
  return new LatencyTable(file, [reading], false)
}
