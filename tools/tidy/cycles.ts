/**
 * No file of `src` may import itself, directly or through other files. Type imports and dynamic imports count: a reader
 * must be able to understand the files one after another.
 */

import { posix } from 'node:path'
import { type Finding, importsOf, type SourceFile } from './source.ts'

/** One finding for each import that closes a cycle in a depth-first search. Without those imports no cycle remains. */
export function checkCycles(files: readonly SourceFile[]): Finding[] {
  const unvisited = new Map(files.map(({ path, text }) => [path, text]))
  const findings: Finding[] = []
  const chain: string[] = []
  const visit = (path: string): void => {
    const text = unvisited.get(path)
    if (text === undefined) return
    unvisited.delete(path)
    chain.push(path)
    for (const { from, line } of importsOf(text)) {
      if (!from.startsWith('.')) continue
      const target = posix.join(posix.dirname(path), from)
      if (chain.includes(target)) {
        const cycle = [path, ...chain.slice(chain.indexOf(target))].join(' -> ')
        findings.push({ path, line, message: `import cycle ${cycle}: move what they share to a file below them` })
      }
      visit(target)
    }
    chain.pop()
  }
  for (const { path } of files) visit(path)
  return findings
}
