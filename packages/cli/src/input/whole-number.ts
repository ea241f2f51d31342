import { MeridianError } from '@meridian/topology'

/** @throws MeridianError INVALID_ARGUMENT */
export function wholeNumber(name: string, text: string, min: number, max: number): number {
  const value = Number(text)
  if (!Number.isInteger(value) || value < min || value > max) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${name} must be a whole number from ${min} to ${max}, not ${JSON.stringify(text)}`,
    )
  }
  return value
}
