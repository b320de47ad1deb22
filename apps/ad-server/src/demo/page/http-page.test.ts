import { expect, it, onTestFinished } from 'vitest'
import type { HttpLoad } from '../load/http-load.ts'
import { HttpPage } from './http-page.ts'

it('HttpPage responds with 503 while the nodes are starting', async () => {
  const page = new HttpPage({} as HttpLoad, () => undefined, { request: () => undefined })
  await page.listen(0, 0, '--port')
  onTestFinished(() => page.close())

  const browser = await fetch(`${page.url}_troupe/`, { headers: { accept: 'text/html' } })
  const program = await fetch(`${page.url}v1/serve`)

  expect([browser.status, program.status]).toEqual([503, 503])
  expect(await browser.text()).toContain('location.reload()')
  expect(await program.json()).toEqual({ error: 'the nodes are starting; retry in a moment' })
})
