/** Whether `npm run test:long` runs this file, instead of `npm test`. */
export function isLong(file: string) {
  return (
    file.endsWith('.long.test.ts') || /^(test\/simulation|examples)\//.test(file) || SLOW.test(file)
  )
}

/** Trial runs of benchmarks and acceptance tests, installs, and faults in real time. */
const SLOW =
  /^test\/(acceptance|processes)\/(acceptance|actor-process|app-real|bench|hostile-\w+|links-under-load|membership|packed-packages|private-net|threads)\.test\.ts$/
