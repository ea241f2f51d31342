import { Lexer } from 'marked'
import type { MarkedToken, Token } from 'marked'
import type { ComponentChildren, JSX } from 'preact'
import manual from '../../../../docs/operating/runbooks.md'
import { href } from '../route.ts'
import { Link } from '../ui/link.tsx'

const SECTIONS = manual
  .split(/^## /m)
  .slice(1)
  .map((section) => {
    const [heading = '', ...lines] = section.split('\n')
    const title = heading.replace(/^Meridian/, '').replace(/\B[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
    return { id: heading.toLowerCase(), title, text: lines.join('\n') }
  })

const shown = (tokens: readonly Token[]): ComponentChildren => tokens.map((token) => element(token as MarkedToken))

function element(token: MarkedToken): ComponentChildren {
  switch (token.type) {
    case 'paragraph':
      return <p>{shown(token.tokens)}</p>
    case 'list':
      return <ul>{shown(token.items)}</ul>
    case 'list_item':
      return <li>{shown(token.tokens)}</li>
    case 'strong':
      return <strong>{shown(token.tokens)}</strong>
    case 'em':
      return <em>{shown(token.tokens)}</em>
    case 'codespan':
      return <code>{token.text}</code>
    case 'code':
      return <pre>{token.text}</pre>
    case 'link':
      if (token.href.startsWith('#')) return <Link href={href(['runbooks', token.href.slice(1)])}>{token.text}</Link>
      return <cite title={`In the manual: ${token.href}`}>{shown(token.tokens)}</cite>
    case 'text':
      return token.tokens === undefined ? token.text : shown(token.tokens)
    default:
      return token.raw
  }
}

/** @param id the anchor of its heading */
export function runbookOf(id: string | undefined): { title: string; body: ComponentChildren } | undefined {
  const section = SECTIONS.find((each) => each.id === id)
  return section && { title: section.title, body: shown(Lexer.lex(section.text)) }
}

export const RunbookList = (): JSX.Element => (
  <ul>
    {SECTIONS.map(({ id, title }) => (
      <li key={id}>
        <Link href={href(['runbooks', id])}>{title}</Link>
      </li>
    ))}
  </ul>
)
