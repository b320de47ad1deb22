import { AdServerError } from './errors.ts'

try {
  if (process.argv[2] === 'node')
    await (await import('./cli/run-node.ts')).runNode(process.argv.slice(3))
  else process.exitCode = await (await import('./demo/launcher/main-process.ts')).runMain()
} catch (error) {
  process.stderr.write(
    `${error instanceof AdServerError ? error.message : (error as Error).stack}\n`,
  )
  process.exitCode = 1
}
