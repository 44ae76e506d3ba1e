/** Reads recent warnings and errors from the log files of `holdfast up` and `holdfast server`. */

import { closeSync, fstatSync, openSync, readdirSync, readSync } from 'node:fs'
import { join } from 'node:path'
import type { LogLine } from '../../cli/context.ts'

/** Per file; a line is a few hundred bytes. */
const tailBytes = 64 * 1024
const linesMax = 12
const known = new Set(['time', 'level', 'event', 'by', 'term'])

/** Last bytes of a file, from the first whole line on. */
export function tailOf(path: string, bytesMax: number = tailBytes): string {
  const file = openSync(path, 'r')
  try {
    const { size } = fstatSync(file)
    const from = Math.max(0, size - bytesMax)
    const bytes = Buffer.alloc(size - from)
    const length = readSync(file, bytes, 0, bytes.length, from)
    const text = bytes.toString('utf8', 0, length)
    return from === 0 ? text : text.slice(text.indexOf('\n') + 1)
  } finally {
    closeSync(file)
  }
}

function parse(line: string): LogLine | undefined {
  let entry: Record<string, unknown>
  try {
    entry = JSON.parse(line) as Record<string, unknown>
  } catch {
    return undefined
  }
  const { time, level, event, by } = entry
  if ((level !== 'warn' && level !== 'error') || typeof time !== 'string') return undefined
  const fields = Object.entries(entry)
    .filter(([name]) => !known.has(name))
    .map(([name, value]) => `${name} ${String(value)}`)
  const text = [String(event), ...fields].join('; ')
  return { timeMs: Date.parse(time), node: String(by), level, text }
}

/** Oldest first, across all nodes. Empty if there are no logs. */
export function readRecentLogs(dir: string): LogLine[] {
  const logs = join(dir, 'logs')
  let files: string[]
  try {
    files = readdirSync(logs).filter((name) => name.endsWith('.log'))
  } catch {
    return []
  }
  const lines = files.flatMap((name) =>
    tailOf(join(logs, name))
      .split('\n')
      .flatMap((line) => parse(line) ?? []),
  )
  return lines.sort((a, b) => a.timeMs - b.timeMs).slice(-linesMax)
}
