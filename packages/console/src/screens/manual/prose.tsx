import type { MarkedToken, Token, Tokens } from 'marked'
import type { ComponentChildren, JSX } from 'preact'
import { manualHref } from '../../route.ts'
import { Page } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { Table } from '../../ui/table.tsx'
import { placeOf, sectionOf, titleOf } from './sections.ts'

interface ProseProps {
  /** Its path below `docs/`. */
  readonly page: string
  readonly markdown: string
  readonly anchor: string
}

export function Prose({ page, markdown, anchor }: ProseProps): JSX.Element {
  const { pageTitle, title, tokens } = sectionOf(markdown, anchor)
  return (
    <div class="reading">
      <Page title={title} above={title === pageTitle ? 'Manual' : <Link href={manualHref(page)}>{pageTitle}</Link>}>
        <div class="card prose">{shown(tokens, page)}</div>
      </Page>
    </div>
  )
}

const shown = (tokens: readonly Token[], page: string): ComponentChildren =>
  tokens.map((token) => element(token as MarkedToken, page))

function element(token: MarkedToken, page: string): ComponentChildren {
  const inner = 'tokens' in token && token.tokens !== undefined ? shown(token.tokens, page) : undefined
  switch (token.type) {
    case 'heading':
      return <h2>{titleOf(token.text)}</h2>
    case 'paragraph':
      return <p>{inner}</p>
    case 'list':
      return token.ordered ? (
        <ol start={token.start || 1}>{shown(token.items, page)}</ol>
      ) : (
        <ul>{shown(token.items, page)}</ul>
      )
    case 'list_item':
      return <li>{inner}</li>
    case 'strong':
      return <strong>{inner}</strong>
    case 'em':
      return <em>{inner}</em>
    case 'codespan':
      return <code>{token.text}</code>
    case 'code':
      return <pre tabIndex={0}>{token.text}</pre>
    case 'table':
      return (
        <Table
          label="Table"
          columns={token.header.map(({ text }, at) => ({
            title: text.replaceAll('`', ''),
            class: 'text',
            cell: (row: readonly Tokens.TableCell[]) => shown(row[at]?.tokens ?? [], page),
          }))}
          rows={token.rows}
          keyOf={(row) => token.rows.indexOf(row)}
        />
      )
    case 'link': {
      const place = placeOf(token.href, page)
      return place === undefined ? inner : <Link href={manualHref(place)}>{inner}</Link>
    }
    case 'html':
      return null
    default:
      return inner ?? ('text' in token ? token.text : null)
  }
}
