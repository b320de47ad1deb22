/** Whether `npm run test:long` runs this file, instead of `npm test`. */
export function isLong(file: string) {
  return file.endsWith('.long.test.ts') || /^(test\/simulation|examples)\//.test(file)
}
