/** Milliseconds per unit. `US` is a country. */
const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(ns|nanoseconds?)$/i, 1e-6],
  [/^([uU]s|[µμ]s|usecs?|[mM]icroseconds?)$/, 1e-3],
  [/^(ms|msecs?|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1000],
]
const unitMs = (name: string): number | undefined => UNITS.find(([pattern]) => pattern.test(name))?.[1]

/** ms of the unit that a heading or a line of a title names: `us`, `rtt_us`, `rttUs`, `RTT [µs]`, `Times in seconds`. */
export const unitIn = (text: string): number | undefined =>
  [...text.replace(/(?<=\p{Ll})(?=\p{Lu})/gu, '_').matchAll(/(?<=^|[([_]|(?:in|rtt|latency) )\p{L}+(?=[)\]_]|$)/gimu)]
    .map(([name]) => unitMs(name))
    .find((unit) => unit !== undefined)

/** Whether a cell says that it has no value. */
export const isAbsent = (text: string): boolean =>
  /^([-–—]*|[.*?x~]|#?n\/?a|\.?nan|null|none|self|timeout)$/i.test(text)

const TIME = /^(-?(?:\d+[.,]?\d*|[.,]\d+)(?:e[+-]?\d+)?) ?(\p{L}*)$/iu

export function isDuration(text: string): boolean {
  const unit = TIME.exec(text)?.[2]
  return unit !== undefined && (unit === '' || unitMs(unit) !== undefined)
}

/** `70,5` proves that a table has decimal commas; `1,234` does not. */
export const hasDecimalComma = (text: string): boolean => /^\d*,(\d{1,2}|\d{4,})(?!\d)/.test(text)

/**
 * The ms of a cell such as `70.5`, `70,5` or `0.07 s`, or what is wrong with it.
 *
 * @param unit ms of the unit of a number without one
 * @param mark the decimal mark of the table. The other one may group thousands, unless that gives more than `msMax`
 */
export function durationOf(text: string, unit: number, mark: '.' | ',', msMax: number): number | string {
  const [, digits, name = ''] = TIME.exec(text) ?? []
  if (digits === undefined || !isDuration(text))
    return `${JSON.stringify(text)} is not a round trip: write a number of ms, such as 70.5, or leave it empty`
  const decimal = Number(digits.replace(',', '.'))
  const ms = decimal * (unitMs(name) ?? unit)
  return /^[1-9]\d{0,2}[.,]\d{3}$/.test(digits) && !digits.includes(mark) && ms * 1000 <= msMax
    ? `${JSON.stringify(text)} may be ${digits.replace(/\D/, '')} or ${decimal}: write all numbers with a decimal point, and without groups`
    : ms
}
