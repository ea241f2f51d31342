/** Replaces each run of whitespace by one space, and removes it at both ends. */
export const tidy = (text: string): string => text.replace(/[\s\u200B\uFEFF]+/g, ' ').trim()

/** Lower case without accents: "São Paulo" and "sao paulo" are the same name. */
export const folded = (text: string): string => tidy(text.normalize('NFKD').replace(/\p{M}/gu, '')).toLowerCase()

/** Only letters and digits: "East US", "eastus" and "east-us" are the same name, unless other data contradicts. */
export const bare = (text: string): string => folded(text).replace(/[^\p{L}\p{N}]/gu, '')
