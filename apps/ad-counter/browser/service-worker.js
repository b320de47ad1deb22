// Lets the page reload without a network. The server's version wins whenever it is reachable.
const FILES = ['/', '/page.js', '/page.css']

self.addEventListener('install', (event) => {
  event.waitUntil(caches.open('page').then((cache) => cache.addAll(FILES)))
})

self.addEventListener('fetch', (event) => {
  const { pathname } = new URL(event.request.url)
  if (FILES.includes(pathname)) event.respondWith(load(pathname))
})

async function load(path) {
  const cache = await caches.open('page')
  await cache.add(path).catch(() => {})
  return (await cache.match(path)) ?? fetch(path)
}
