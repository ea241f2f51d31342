import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { shellLine } from './shell-line.ts'

/** A command to copy. @param words those after `meridian`, not quoted */
export const Command = ({ words }: { readonly words: readonly string[] }): JSX.Element => (
  <CommandLine line={shellLine(['meridian', ...words])} />
)

/** A line for a shell, to copy. */
export function CommandLine({ line }: { readonly line: string }): JSX.Element {
  const [copied, setCopied] = useState('')
  const copy = (): void =>
    void navigator.clipboard.writeText(line).then(
      () => setCopied(line),
      () => setCopied(''),
    )
  return (
    <div class="command">
      {/* A line breaks between words, not at their hyphens. */}
      <code>{line.split(/( )/).map((part, at) => (at % 2 === 0 ? <span key={at}>{part}</span> : part))}</code>
      {isSecureContext && (
        <button type="button" class="button small" onClick={copy}>
          {copied === line ? 'Copied' : 'Copy'}
        </button>
      )}
    </div>
  )
}
