/** Limits the number of source files in a folder. A larger folder holds more than one subject. */

import { posix } from 'node:path'
import type { Finding, SourceFile } from './source.ts'

const filesMax = 15

export function checkFolders(files: readonly SourceFile[]): Finding[] {
  const counts = new Map<string, number>()
  for (const { path } of files) counts.set(posix.dirname(path), (counts.get(posix.dirname(path)) ?? 0) + 1)
  return [...counts]
    .filter(([, count]) => count > filesMax)
    .map(([path, count]) => ({
      path,
      line: 1,
      message: `this folder has ${count} source files, and the limit is ${filesMax}: split it by subject`,
    }))
}
