import { render } from 'preact'

render(<h1>Meridian</h1>, document.body)
