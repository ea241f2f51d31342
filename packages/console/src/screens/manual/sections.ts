import { Lexer } from 'marked'
import type { MarkedToken } from 'marked'

export interface Section {
  /** Of the whole page. */
  readonly pageTitle: string
  readonly title: string
  readonly tokens: readonly MarkedToken[]
}

/** As GitHub makes it, because the links of the manual use those. */
const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-')

/** The name of an alert becomes words. */
export const titleOf = (heading: string): string =>
  heading
    .replaceAll('`', '')
    .replace(/^Meridian([A-Z]\w+)$/, (_, name: string) => name.replace(/\B[A-Z]/g, (big) => ` ${big.toLowerCase()}`))

/** The text below a heading, with its subsections. The whole page if it has no such heading. */
export function sectionOf(markdown: string, anchor: string): Section {
  const all = Lexer.lex(markdown) as MarkedToken[]
  const headings = all.filter((token) => token.type === 'heading')
  const heading = headings.find(({ text }) => anchorOf(text) === anchor) ?? headings[0]
  if (heading === undefined) return { pageTitle: 'Manual', title: 'Manual', tokens: all }
  const rest = all.slice(all.indexOf(heading) + 1)
  const end = rest.findIndex((token) => token.type === 'heading' && token.depth <= heading.depth)
  return {
    pageTitle: titleOf(headings[0]?.text ?? ''),
    title: titleOf(heading.text),
    tokens: end < 0 ? rest : rest.slice(0, end),
  }
}

/**
 * Where a link leads, such as `operating/failover.md#failback`. Undefined if the console does not have that page.
 *
 * @param page the one that has the link, as a path below `docs/`
 */
export function placeOf(link: string, page: string): string | undefined {
  const { host, pathname, hash } = new URL(link, `https://manual.invalid/docs/${page}`)
  const [, path] = /^\/docs\/(?!internals\/)(.+\.md)$/.exec(pathname) ?? []
  return host === 'manual.invalid' && path !== undefined ? path + hash : undefined
}
