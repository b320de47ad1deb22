// Lists the public API of this built checkout in fixtures/api.txt; see README.md.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../repo/repository.ts'
import { publicApi } from './public-api.ts'

writeFileSync(join(root, 'test/compat/fixtures/api.txt'), `${publicApi(root).lines.join('\n')}\n`)
