import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { href, navigate, rangeHref, route, tenantHref } from '../route.ts'
import { overview } from '../state/overview.ts'
import { tenantKeyspaces } from '../state/tenants.ts'
import { Icon } from '../ui/icon.tsx'
import { tenantOfText } from '../ui/tenant-text.ts'

/** On PostgreSQL, a key is a tenant. */
const keyHref = (keyspace: string, key: string): string =>
  key !== '' && tenantKeyspaces().includes(keyspace)
    ? tenantHref(keyspace, tenantOfText(key))
    : rangeHref(keyspace, key)

/** `KEYSPACE/KEY` as on the command line. A text without a slash is a keyspace, or a key of the keyspace at hand. */
function addressOf(text: string): string {
  const slash = text.indexOf('/')
  if (slash > 0) return keyHref(text.slice(0, slash), text.slice(slash + 1))
  const names = overview.value?.keyspaces.map(({ keyspace }) => keyspace) ?? []
  const { parts, query } = route.value
  const shown =
    parts[0] === 'ranges' || parts[0] === 'tenants' ? (parts[1] ?? query.get('keyspace') ?? names[0]) : undefined
  const atHand = shown ?? (names.length === 1 ? names[0] : undefined)
  return atHand === undefined || names.includes(text) ? href(['ranges'], { keyspace: text }) : keyHref(atHand, text)
}

/** The key `/` goes here. */
export function KeySearch(): JSX.Element {
  const input = useRef<HTMLInputElement>(null)
  useEffect(() => {
    const focus = (event: KeyboardEvent): void => {
      const isTyping = event.target instanceof Element && event.target.closest('input, select, dialog') !== null
      if (event.key !== '/' || isTyping || event.ctrlKey || event.metaKey) return
      event.preventDefault()
      input.current?.select()
    }
    addEventListener('keydown', focus)
    return () => removeEventListener('keydown', focus)
  }, [])
  const find = (event: Event): void => {
    event.preventDefault()
    if (input.current?.value) navigate(addressOf(input.current.value))
  }
  return (
    <form class="key-search" role="search" onSubmit={find}>
      <Icon name="search" />
      <input
        ref={input}
        aria-label="Find a key"
        placeholder="Find keyspace/key"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
      />
      <kbd aria-hidden="true">/</kbd>
    </form>
  )
}
