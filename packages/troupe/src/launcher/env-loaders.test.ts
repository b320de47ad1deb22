import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { compile } from '../loader/compile.ts'
import { importsDotenvx, mayLoadEnvFile } from './env-loaders.ts'

const FILES = {
  'package.json': '{ "type": "module", "dependencies": { "dotenv": "*" } }',
  'plain.cjs': 'exports.url = require("web").url',
  'loads.cjs': 'process.loadEnvFile()',
  'node_modules/web/package.json': '{ "name": "web" }',
  'node_modules/web/index.js': 'exports.url = process.env.URL',
  'node_modules/boot/package.json': '{ "name": "boot" }',
  'node_modules/boot/index.js': 'process.loadEnvFile()',
  'node_modules/kit/package.json':
    '{ "name": "kit", "main": "cjs/index.js", "dependencies": { "dotenv": "*" } }',
  'node_modules/kit/cjs/package.json': '{ "type": "commonjs" }',
  'node_modules/kit/cjs/index.js': '',
  'node_modules/@dotenvx/dotenvx/config.js': '',
}

it.each([
  ['import "troupe"; import "node:fs"; export default process.env.URL', false],
  ['import "web"; import "./plain.cjs"; await import("web")', false],
  ['// troupe dev reads `.env`, so we need no dotenv\nexport default 1', false],
  ['import fs from "node:fs"; fs.readFileSync(`${process.cwd()}/.env.local`)', true],
  ['import "./loads.cjs"', true],
  ['import "boot"', true],
  ['import "kit"', true],
  ['import "@dotenvx/dotenvx/config.js"', true],
  ['await import(process.env.SETTINGS)', true],
])(
  "mayLoadEnvFile detects whether an app could load an env file, given the app's source code %j",
  async (code, expected) => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-env-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    for (const [name, text] of Object.entries({ ...FILES, 'app.ts': code })) {
      mkdirSync(dirname(join(folder, name)), { recursive: true })
      writeFileSync(join(folder, name), text)
    }
    const snapshot = await compile(join(folder, 'app.ts'), [], {})
    expect(mayLoadEnvFile(snapshot)).toBe(expected)
    expect(importsDotenvx(snapshot)).toBe(code.includes('dotenvx'))
  },
)
