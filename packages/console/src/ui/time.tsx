import { signal } from '@preact/signals'
import type { JSX } from 'preact'
import { dateOf, roughly, timeText } from './format.ts'

/** The clock of the browser, each second. */
const nowMs = signal(Date.now())
setInterval(() => (nowMs.value = Date.now()), 1000)

/** `3 min ago` or `in 2 h`, with the exact time as its title. @param time milliseconds since 1970, or RFC 3339 */
export function Ago({ time }: { readonly time: number | string }): JSX.Element {
  const date = dateOf(time)
  if (Number.isNaN(date.getTime())) return <span class="hint">unknown</span>
  const ms = nowMs.value - date.getTime()
  return (
    <time dateTime={date.toISOString()} title={timeText(date)}>
      {Math.abs(ms) < 2000 ? 'a moment ago' : ms > 0 ? `${roughly(ms)} ago` : `in ${roughly(-ms)}`}
    </time>
  )
}
