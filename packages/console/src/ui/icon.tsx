import type { JSX } from 'preact'

const CIRCLE = 'M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 0 0 0-12.5Z'

const PATHS = {
  good: `${CIRCLE}M5.4 8.2l1.8 1.8 3.4-3.8`,
  info: `${CIRCLE}M8 7.5v3.5M8 5v.1`,
  warn: 'M8 2 14.5 13.5h-13ZM8 6.5v3M8 11.5v.1',
  bad: `${CIRCLE}M8 4.8v3.7M8 11v.1`,
  search: 'M7 2.5a4.5 4.5 0 1 0 0 9a4.5 4.5 0 0 0 0-9ZM10.4 10.4 14 14',
  theme: `${CIRCLE}M8 1.75v12.5M8 5.5l3-2.8M8 9l5.2-4.6M8 12.5l6.1-5.4`,
  arrow: 'M3 8h10M9.5 4.5 13 8l-3.5 3.5',
  close: 'M4 4l8 8M12 4l-8 8',
  star: 'M8 2l1.8 3.9 4.2.5-3.1 2.9.8 4.2L8 11.4l-3.7 2.1.8-4.2L2 6.4l4.2-.5Z',
  globe: `${CIRCLE}M8 1.75c-4 3-4 9.5 0 12.5M8 1.75c1.5 3 1.5 9.5 0 12.5`,
} as const

/** Decoration: the text beside it says the same. */
export function Icon({ name }: { readonly name: keyof typeof PATHS }): JSX.Element {
  return (
    <svg class={`icon icon-${name}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  )
}
