import { invalidField, quoted } from '@meridian/topology'
import type { ParameterSet } from '@meridian/topology'
import type { ParameterSet as WireSet } from './gen/meridian/control/v1/parameters.ts'

export function toWireParameters({ audience, clients = [], values, regions }: ParameterSet): WireSet {
  const overrides = Object.entries(regions).map(([region, own]) => ({
    region,
    values: Object.fromEntries(Object.entries(own).flatMap(([key, value]) => (value === null ? [] : [[key, value]]))),
    unset: Object.keys(own).filter((key) => own[key] === null),
  }))
  return { audience, clients: [...clients], values: { ...values }, regions: overrides }
}

/** Its keys and values are not checked yet. @throws MeridianError INVALID_ARGUMENT */
export function fromWireParameters(set: WireSet | undefined): ParameterSet {
  const audience = set?.audience
  if (set === undefined || (audience !== 'pool' && audience !== 'application'))
    throw invalidField('set.audience', 'set.audience must be "pool" or "application"')
  const regions = new Map<string, Record<string, string | null>>()
  for (const { region, values, unset } of set.regions) {
    if (regions.has(region) || unset.some((key) => Object.hasOwn(values, key)))
      throw invalidField('set.regions', `the region ${quoted(region)}, or one of its keys, is listed twice`)
    regions.set(region, { ...values, ...Object.fromEntries(unset.map((key) => [key, null])) })
  }
  const { clients, values } = set
  return { audience, ...(clients.length > 0 && { clients }), values, regions: Object.fromEntries(regions) }
}
