// node --import ./scripts/ts-hook.mjs --conditions=@troupe/source file.ts
// Node 24 strips types and supports `using` itself; earlier versions get a transform.
import { register } from 'node:module'

if (Number.parseInt(process.versions.node) < 24) register('./ts-hook-loader.mjs', import.meta.url)
