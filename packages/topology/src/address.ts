/** Bytes of a `host:port`. */
export const ADDRESS_BYTES_MAX = 261

const HOST_AND_PORT = /^(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*)|\[[0-9A-Fa-f:.]+\]):([0-9]{1,5})$/

/** True for `host:port` and `[ipv6]:port` with a port from 1 to 65535. */
export function isAddress(text: string): boolean {
  const port = text.length <= ADDRESS_BYTES_MAX ? HOST_AND_PORT.exec(text)?.[1] : undefined
  return port !== undefined && Number(port) >= 1 && Number(port) <= 65_535
}

/** The host of a `host:port`. */
export const hostOf = (address: string): string => address.slice(0, address.lastIndexOf(':'))

/** How far the port of a region server's HTTP API lies above its gRPC port. */
export const HTTP_PORT_OFFSET = 3000

/** The `host:port` of the HTTP API of the region server whose gRPC API is at `address`. */
export const httpAddressOf = (address: string): string =>
  `${hostOf(address)}:${Number(address.slice(address.lastIndexOf(':') + 1)) + HTTP_PORT_OFFSET}`

/** True if only this machine can reach `host`: a name or an IP address, IPv6 with or without brackets. */
export function isLoopback(host: string): boolean {
  return /^(localhost|\[?::1\]?|127(\.[0-9]{1,3}){3})$/.test(host)
}

/**
 * True if gRPC to `address` may use the proxy that the environment names. Only `grpc_proxy` counts: the proxies of `http_proxy`
 * and `https_proxy` are for the web and cannot reach our servers. Addresses of this machine never need a proxy.
 *
 * @param address `host:port`
 */
export function isProxied(address: string, env: Readonly<Record<string, string | undefined>>): boolean {
  return (env['grpc_proxy'] ?? '') !== '' && !isLoopback(hostOf(address))
}
