import { defineApp } from 'troupe'
import { CELLS, failingActors } from '../../troupe/failing-actors.ts'

const { app, run } = failingActors()

export default defineApp({
  ...app,
  // GET /KIND runs the cells of that kind, and returns their results by name.
  http:
    (node) =>
    async ({ url = '' }, response) => {
      const cells = CELLS.filter(({ kind }) => kind === url.slice(1))
      const results = cells.map(async (cell) => [cell.name, await run(node, cell, 15_000)])
      response.end(JSON.stringify(Object.fromEntries(await Promise.all(results))))
    },
})
