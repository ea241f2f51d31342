import type { ComponentChildren, JSX } from 'preact'
import { hrefWith, route } from '../route.ts'
import { Link } from './link.tsx'

export interface Column<Row> {
  readonly title: string
  readonly cell: (row: Row) => ComponentChildren
  /** `number` aligns right, `text` wraps, `optional` is left out on a narrow screen. Several with spaces. */
  readonly class?: string
}

interface TableProps<Row> {
  /** For screen readers. */
  readonly label: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  readonly keyOf: (row: Row) => string | number
  /** Shown in place of a table without rows. */
  readonly empty?: ComponentChildren
}

export function Table<Row>({ label, columns, rows, keyOf, empty }: TableProps<Row>): JSX.Element {
  if (rows.length === 0) return <>{empty}</>
  return (
    // It can get the focus, so that the arrow keys scroll it.
    <div class="table" role="group" aria-label={label} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.title} scope="col" class={column.class}>
                {column.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)}>
              {columns.map((column) => (
                <td key={column.title} class={column.class}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

/** The page that the address names; empty for the first. @param name its parameter, if a screen has several lists */
export const pageToken = (name = 'page'): string => route.value.query.get(name) ?? ''

/** Links to the first and the next page. The browser's Back goes to the one before. */
export function Pager({
  next,
  name = 'page',
}: {
  readonly next: string | undefined
  readonly name?: string
}): JSX.Element | null {
  if (!next && pageToken(name) === '') return null
  return (
    <nav class="pager" aria-label="Pages">
      {pageToken(name) !== '' && (
        <Link class="button small" href={hrefWith({ [name]: undefined })}>
          First page
        </Link>
      )}
      {next && (
        <Link class="button small" href={hrefWith({ [name]: next })}>
          Next page
        </Link>
      )}
    </nav>
  )
}
