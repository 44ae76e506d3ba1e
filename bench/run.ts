/**
 * Runs a benchmark by name: `npm run bench -- [NAME [options]]`. The default is `data`. `--help` lists each benchmark
 * with the first sentence of its file header.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { table } from '../src/cli/format.ts'
import { isStoreError } from '../src/model/errors.ts'

const directory = resolve(import.meta.dirname, '../../bench')
const names = readdirSync(directory)
  .filter((file) => file.endsWith('.ts') && file !== 'run.ts')
  .map((file) => file.slice(0, -'.ts'.length))

function firstSentence(name: string): string {
  const comment = /^\/\*\*(.*?)\*\//s.exec(readFileSync(join(directory, `${name}.ts`), 'utf8'))?.[1] ?? ''
  const text = comment.replaceAll(/\n \* ?/g, ' ').trim()
  return /^.*?[.:](?=\s|$)/.exec(text)?.[0].replace(/:$/, '.') ?? text
}

function isOfUsage(error: unknown): error is Error {
  if (isStoreError(error)) return error.code === 'USAGE'
  return error instanceof Error && 'code' in error && String(error.code).startsWith('ERR_PARSE_ARGS')
}

async function run(name: string): Promise<void> {
  const script = join(import.meta.dirname, `${name}.js`)
  // Benchmarks spawn themselves as client and store processes.
  process.argv.splice(1, 2, script)
  try {
    await import(pathToFileURL(script).href)
  } catch (error) {
    if (!isOfUsage(error)) throw error
    refuse(`${name}: ${error.message}`)
  }
}

function refuse(what: string): void {
  process.stderr.write(
    `bench ${what}; bench/README.md describes the options, and "npm run bench -- --help" lists the benchmarks\n`,
  )
  process.exitCode = 2
}

const [name] = process.argv.slice(2)
if (name === undefined) {
  process.stderr.write(
    'bench data, with its default matrix: about a quarter of an hour, 30 GiB of scratch space, and root for the gets from disk. ' +
      '"npm run bench -- --help" lists the others\n',
  )
  await run('data')
} else if (name === '--help' || name === '-h') {
  const rows = names.map((one) => [one, firstSentence(one)])
  process.stdout.write(
    `npm run bench -- [NAME [options]] (default: data); bench/README.md describes the options\n\n${table([], rows)}\n`,
  )
} else if (names.includes(name)) await run(name)
else refuse(`${name}: no such benchmark`)
