import { Option } from 'commander'
import { regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'

export interface StandbyOptions {
  readonly standbys?: readonly RegionId[]
  readonly standby?: readonly RegionId[]
}

/** Regions separated by commas, or `none`. */
export const regionList = (text: string): readonly RegionId[] =>
  text === 'none' ? [] : text.split(',').map((part) => regionId(part.trim()))

export const standbysOption = (): Option =>
  new Option(
    '--standbys <region,...>',
    'regions that copy a range and may take it over; the order decides between equal copies; "none" for no region',
  ).argParser(regionList)

/** A hidden alias of `--standbys`, with one region each time. */
export const standbyAlias = (): Option =>
  new Option('--standby <region>')
    .argParser((text: string, before?: readonly RegionId[]) => [...(before ?? []), regionId(text)])
    .conflicts('standbys')
    .hideHelp()
