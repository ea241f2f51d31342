/** The parts of `s3://BUCKET/PREFIX`; undefined for any other text. The prefix is empty, or ends with a slash. */
export function parseS3Url(text: string): { readonly bucket: string; readonly prefix: string } | undefined {
  const [, bucket, path] = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,62})((?:\/[\w.-]+)*)\/?$/.exec(text) ?? []
  // Proxies and servers resolve "." and ".." in the address of a file, and not in the prefix of a list.
  if (bucket === undefined || path === undefined || /\/\.\.?(\/|$)/.test(path)) return undefined
  return { bucket, prefix: path === '' ? '' : `${path.slice(1)}/` }
}
