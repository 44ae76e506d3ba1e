/**
 * Maps stack traces in the output of a failed part to the TypeScript sources. Node's --enable-source-maps does the same, but
 * it keeps every map on the heap, which makes each garbage collection of the tests slower.
 */

import { existsSync, readFileSync } from 'node:fs'
import { SourceMap, type SourceMapPayload } from 'node:module'
import { resolve } from 'node:path'

const position = /(?:file:\/\/)?([^\s(]*)\bdist\/((?:src|test|tools|bench)\/[\w./-]+)\.js:(\d+):(\d+)/g

/** A position in another build, such as a released one, stays as it is. */
export function withSourcePositions(output: string): string {
  return output.replaceAll(position, (built: string, root: string, stem: string, line: string, column: string) => {
    const path = `dist/${stem}.js.map`
    if (resolve(root) !== process.cwd() || !existsSync(path)) return built
    const map = new SourceMap(JSON.parse(readFileSync(path, 'utf8')) as SourceMapPayload)
    const origin = map.findOrigin(Number(line), Number(column))
    return 'lineNumber' in origin ? `${stem}.ts:${origin.lineNumber}:${origin.columnNumber}` : built
  })
}
