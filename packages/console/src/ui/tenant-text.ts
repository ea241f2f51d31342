const escaped = (text: string): string =>
  Array.from(new TextEncoder().encode(text), (byte) =>
    byte === 0x5c ? '\\\\' : `\\x${byte.toString(16).padStart(2, '0')}`,
  ).join('')

/** A tenant as commands print and read it. What cannot be seen is written `\xNN`, so two tenants never look the same. */
export const tenantText = (tenant: string): string => tenant.replace(/[\p{C}\u2028\u2029\\]|^ +| +$/gu, escaped)

/** Reads `tenantText` back. A backslash that begins no escape stays. */
export const tenantOfText = (text: string): string =>
  text.replace(/\\\\|(?:\\x[\da-fA-F]{2})+/g, (found) =>
    found === '\\\\'
      ? '\\'
      : new TextDecoder('utf-8', { ignoreBOM: true }).decode(
          Uint8Array.from(found.split('\\x').slice(1), (hex) => Number.parseInt(hex, 16)),
        ),
  )
