import { readFileSync } from 'node:fs'

const PAGE = readFileSync(new URL('../../../docs/operating/kubernetes.md', import.meta.url), 'utf8')

/** The only example of the manual's page that has this text. */
export function example(text: string): string {
  const blocks = [...PAGE.matchAll(/^```\w+\n(.*?)\n```/gms)].flatMap(([, block = '']) => block)
  const [found, ...others] = blocks.filter((block) => block.includes(text))
  if (found === undefined || others.length > 0) throw new Error(`the page must have one example with: ${text}`)
  return found
}
