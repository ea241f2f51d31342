/** JSON has 64-bit integers as strings. */
type Numeric = number | string

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const precise = new Intl.NumberFormat('en', { maximumFractionDigits: 1 })

export const count = (value: Numeric): string => whole.format(Number(value))

/** With one decimal below 10. */
export const figure = (value: Numeric): string => (Math.abs(Number(value)) < 10 ? precise : whole).format(Number(value))

/** `1 range`, `2 ranges` */
export const counted = (value: Numeric, one: string, many = `${one}s`): string =>
  `${count(value)} ${Number(value) === 1 ? one : many}`

const UNITS = [
  { name: 'd', ms: 86_400_000, from: 2 },
  { name: 'h', ms: 3_600_000, from: 2 },
  { name: 'min', ms: 60_000, from: 2 },
  { name: 's', ms: 1000, from: 1 },
] as const

/** `72 ms`, `9.4 s`, `12 min` */
export function duration(ms: Numeric, number = figure): string {
  const unit = UNITS.find((each) => Number(ms) >= each.ms * each.from) ?? { name: 'ms', ms: 1 }
  return `${number(Number(ms) / unit.ms)}\u00a0${unit.name}`
}

/** For ages, whose decimals would only flicker: `9 s` */
export const roughly = (ms: Numeric): string => duration(ms, count)

/** @param time milliseconds since 1970, or RFC 3339 */
export const dateOf = (time: Numeric): Date => new Date(Number.isNaN(Number(time)) ? time : Number(time))

/** `2026-03-01 14:05:09 UTC` */
export const timeText = (date: Date): string => `${date.toISOString().slice(0, 19).replace('T', ' ')} UTC`

/** Messages of the server begin in lower case and have no full stop. Names at the start stay as they are. */
export const sentence = (text: string): string =>
  text.replace(/^[a-z](?=[a-z]* )/, (first) => first.toUpperCase()).replace(/(?<![.!?])$/, '.')

/** The bounds of a range as the command line prints them. */
export const bounds = (start: string, end: string, integerKeys = false): string =>
  `[${keyText(start, integerKeys)}, ${end === '' ? '∞' : keyText(end, integerKeys)})`

/** In a keyspace of integers, without leading zeros. */
export const keyText = (key: string, integerKeys = false): string =>
  integerKeys && /^\d{19}$/.test(key) ? String(BigInt(key)) : key
