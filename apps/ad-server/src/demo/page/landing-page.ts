import { html } from 'hono/html'

export function landingPage(campaignId: string): ReturnType<typeof html> {
  return html`<!doctype html>
    <html lang="en">
      <meta name="viewport" content="width=device-width, initial-scale=1" />
      <title>${campaignId}</title>
      <link rel="icon" href="/icon.svg" />
      <link rel="stylesheet" href="/page.css" />
      <main class="column">
        <h1>${campaignId}</h1>
        <p>The simulator made up this campaign. A real ad would lead to its advertiser's site.</p>
        <p><a href="/">Back to the ad server</a></p>
      </main>
    </html>`
}
