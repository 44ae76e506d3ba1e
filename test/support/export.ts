/** Runs `holdfast export`, and reads what it has written. */

import { createHash } from 'node:crypto'
import { lstatSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Coverage } from '../../src/export/coverage.ts'
import type { Failure, Totals } from '../../src/export/run/run.ts'
import type { Origin } from '../../src/main/export/sources.ts'
import type { ListedFile } from '../../src/main/export/target/list.ts'
import { spawnCli } from './processes.ts'

export interface ExportResult extends Origin, Totals, Coverage {
  readonly complete: boolean
  readonly outdated: number
  readonly renamed: number
  readonly warnings: string[]
  readonly failures: Failure[]
  readonly absentDisks: { readonly disk: string; readonly objects: number }[]
}

/** Expects the exit code, or one of several. */
export async function exported(
  args: readonly string[],
  code: number | readonly number[] = 0,
  env: Record<string, string> = {},
): Promise<ExportResult> {
  const ended = await spawnCli(['export', ...args, '--json'], { env }).ended
  expect(ended.code, ended.stderr + ended.stdout.slice(0, 3000)).to.be.oneOf([code].flat())
  return JSON.parse(ended.stdout) as ExportResult
}

export function listOf(root: string): ListedFile[] {
  const lines = readFileSync(join(root, '_objects.jsonl'), 'utf8').split('\n')
  return lines.slice(0, -1).map((line) => JSON.parse(line) as ListedFile)
}

/** The bytes of the file that the list gives for each `BUCKET/KEY`. */
export function filesOf(root: string): Map<string, Buffer> {
  const files = listOf(root).filter(({ file, outdated }) => file !== undefined && outdated !== true)
  const bytesOf = (file: string): Buffer => (file.endsWith('/') ? Buffer.alloc(0) : readFileSync(join(root, file)))
  return new Map(files.map(({ bucket, key, file }) => [`${bucket}/${key}`, bytesOf(file)]))
}

export function expectFiles(actual: ReadonlyMap<string, Uint8Array>, wanted: ReadonlyMap<string, Uint8Array>): void {
  expect([...actual.keys()].sort()).to.eql([...wanted.keys()].sort())
  for (const [name, bytes] of wanted) expect(Buffer.compare(actual.get(name)!, bytes), name).to.equal(0)
}

/** Each entry below `root`, with its time of change and the hash of its bytes. It follows no link. */
export function stateOf(root: string): string[] {
  return readdirSync(root)
    .sort()
    .flatMap((name) => {
      const path = join(root, name)
      const stats = lstatSync(path)
      const hash = stats.isFile() ? createHash('md5').update(readFileSync(path)).digest('hex') : ''
      return [`${path} ${stats.ctimeMs} ${hash}`, ...(stats.isDirectory() ? stateOf(path) : [])]
    })
}
