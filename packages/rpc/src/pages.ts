/** The pages of a list, of which there is at least one. `list` asks for the page with this token. */
export async function* pagesOf<Page extends { readonly nextPageToken: string }>(
  list: (pageToken: string) => Promise<Page>,
): AsyncGenerator<Page, void> {
  let pageToken = ''
  do {
    const page = await list(pageToken)
    yield page
    pageToken = page.nextPageToken
  } while (pageToken !== '')
}
