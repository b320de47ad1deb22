// Writes the given steps to the stores of each format, and prints their content before and after.
import { contentAfter, type Format, type Place } from '../formats.ts'

const { formats, place, steps } = JSON.parse(process.argv[2]!) as {
  formats: Format[]
  place: Place
  steps: number[]
}
const found: Record<string, unknown> = {}
const left: Record<string, unknown> = {}
for (const format of formats) {
  found[format] = await contentAfter(format, place, [])
  left[format] = await contentAfter(format, place, steps)
}
console.log(JSON.stringify({ found, left }))
